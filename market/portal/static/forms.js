// Sends a form only once on a double click, and returns what was typed to a form that the portal has refused.
const REPEAT_MS = 20000; // a form that only downloads a file leaves the page open

let sent = {};
addEventListener("pageshow", () => (sent = {}));
addEventListener("submit", (event) => {
  const form = event.target;
  if (event.defaultPrevented || form.getAttribute("method") !== "post") return;
  const content = `${event.submitter?.formAction} ${new URLSearchParams(new FormData(form, event.submitter))}`;
  if (form === sent.form && content === sent.content && performance.now() < sent.until) return event.preventDefault();
  sent = { form, content, until: performance.now() + REPEAT_MS };
});

// A browser leaves a page as it is after a download. If the download changes something, show the new state too.
addEventListener("submit", async (event) => {
  const name = event.submitter?.dataset.saves;
  if (!name || event.defaultPrevented) return;
  event.preventDefault();
  const body = new URLSearchParams(new FormData(event.target, event.submitter));
  let answer = await fetch(event.target.action, { method: "POST", body });
  if (answer.headers.get("Content-Disposition")?.startsWith("attachment")) {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(await answer.blob());
    link.download = name;
    link.click();
    answer = await fetch(location.href);
  }
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  document.querySelector("main").replaceChildren(...(page.querySelector("main") ?? page.body).childNodes);
});

const pathOf = (action) => decodeURI(new URL(action ?? "", location.href).pathname);
const visibleFields = (form) => [...form.querySelectorAll("input[name]:not([type=hidden], [hidden]), select[name], textarea[name]")];

// A page may have several forms with one action, which differ in their hidden fields.
function isRefused(form, action, typed) {
  const actions = [form.getAttribute("action"), ...[...form.querySelectorAll("[formaction]")].map((each) => each.formAction)];
  const hidden = [...form.querySelectorAll("input[type=hidden]")];
  return actions.map(pathOf).includes(action) && hidden.every(({ name, value }) => typed[name]?.includes(value) ?? true);
}

function refill(field, values) {
  if (["checkbox", "radio"].includes(field.type)) field.checked = values.includes(field.value);
  else if (!["password", "file"].includes(field.type) && values.length === 1) field.value = values[0];
}

const refusal = document.getElementById("refusal");
if (refusal?.dataset.typed) {
  const typed = JSON.parse(refusal.dataset.typed);
  const forms = [...document.querySelectorAll("main form[method=post]")].filter((each) => isRefused(each, refusal.dataset.action, typed));
  const [form] = forms;
  if (forms.length === 1 && visibleFields(form).length) {
    for (const field of visibleFields(form)) refill(field, typed[field.name] ?? []);
    for (const fold of document.querySelectorAll("details")) fold.open ||= fold.contains(form);
    refusal.classList.toggle("card", !form.parentElement.closest(".card"));
    form.before(refusal);
    history.scrollRestoration = "manual"; // the page has the address of the one before, but its form has moved
    addEventListener("pageshow", () => refusal.scrollIntoView({ block: "center" }));
  }
}
