// Keeps an open page up to date, and lets a finger read its curves. Without scripts every page can still be read.
import "./forms.js";
import "./keys.js";
import "./passkeys.js";

const RETRY_MS = 3000;
const SPREAD_MS = 50000; // after a restart, 1,000 pages come back at 20 a second
const TYPING_MS = 20000; // so long after a key an update waits: it would close the phone's keyboard
const LEAVING_MS = 20000; // a form that only downloads a file leaves the page open
const main = document.getElementById("main");
document.documentElement.classList.add("scripts");

let typesUntil = 0;
let postponed;
for (const kind of ["focusin", "input"]) {
  main.addEventListener(kind, ({ target }) => {
    if (target.matches("input")) typesUntil = performance.now() + TYPING_MS;
  });
}

// A form may change the account. This page then looks lost, but a reload would cancel the way to the next one.
let leavesUntil = 0;
addEventListener("submit", ({ defaultPrevented }) => {
  if (!defaultPrevented) leavesUntil = performance.now() + LEAVING_MS;
});

function reload() {
  if (performance.now() >= leavesUntil) location.reload();
}

async function renew() {
  const answer = await fetch(location.href, { cache: "reload" });
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  const fresh = page.getElementById("main");
  if (main.dataset.pollS && answer.status >= 500) {
    if (!fresh?.dataset.pollS) throw new Error(answer.statusText); // a proxy's answer would not ask again; the console's does
  } else if (!answer.ok || answer.redirected) return reload();
  if (fresh.dataset.pollS) main.dataset.pollS = fresh.dataset.pollS; // a running session asks more often
  document.title = page.title; // the console counts its faults there
  clearTimeout(postponed);
  if (performance.now() < typesUntil) return void (postponed = setTimeout(renew, TYPING_MS));
  for (const field of main.querySelectorAll("input[name]")) {
    const same = fresh.querySelector(field.id ? `input[id="${field.id}"]` : `input[name="${field.name}"]`);
    if (same && field.value !== field.defaultValue) same.value = field.value;
  }
  const opened = [...main.querySelectorAll("details[open] > summary")].map(nameOf);
  const focused = main.contains(document.activeElement) && nameOf(document.activeElement);
  for (const summary of fresh.querySelectorAll("summary")) summary.parentElement.open = opened.includes(nameOf(summary));
  main.replaceChildren(...fresh.childNodes);
  showFrame(); // the slider may have moved while the update was on its way
  [...main.querySelectorAll("a, summary, button, .scrolls, [data-frames]")].find((each) => nameOf(each) === focused)?.focus({ preventScroll: true });
}

// Tells what is the same thing before and after an update, wherever it stands then.
const nameOf = (element) => `${element.tagName} ${element.ariaLabel ?? (element.querySelector("h2") ?? element).textContent}`;

// Browsers give up for good when a proxy answers with an error, so the page connects again by itself.
function listen() {
  const offline = document.getElementById("offline");
  const news = new EventSource("/live");
  news.addEventListener("news", renew);
  news.addEventListener("open", () => {
    if (!offline.hidden) renew();
    offline.hidden = true;
  });
  news.addEventListener("error", () => {
    if (news.readyState === EventSource.CLOSED) leaveIfSignedOut();
    offline.hidden = false;
    news.close();
    setTimeout(listen, RETRY_MS + SPREAD_MS * Math.random());
  });
}

// A stream does not tell why it was refused.
async function leaveIfSignedOut() {
  const answer = await fetch("/account.json", { method: "HEAD" }).catch(() => null);
  if (answer?.status === 401) reload();
}

// The page of an agent at home has new telemetry every few seconds, so it asks while somebody looks at it.
function poll() {
  const offline = document.getElementById("offline");
  const ask = () => document.hidden || renew().then(() => (offline.hidden = true), () => (offline.hidden = false));
  const askLater = () => setTimeout(() => (askLater(), ask()), 1000 * main.dataset.pollS);
  askLater();
  document.addEventListener("visibilitychange", ask);
}

if (main.dataset.live !== undefined) listen();
if (main.dataset.pollS) poll();

main.addEventListener("change", showChosen);
addEventListener("pageshow", showChosen); // on the way back, a browser restores a choice without an event

// Of the texts that belong to a list's options, shows the one for the chosen option.
function showChosen() {
  for (const list of main.querySelectorAll("select[data-shows]")) {
    for (const text of document.getElementById(list.dataset.shows).children) text.hidden = text.dataset.for !== list.value;
  }
}

// The server draws a frame for each value of a slider. The address keeps the value, so that an update does too.
function showFrame() {
  const slider = main.querySelector("[data-frames]");
  if (!slider) return;
  for (const frame of main.querySelectorAll("[data-frame]")) frame.toggleAttribute("hidden", frame.dataset.frame !== slider.value);
}
showFrame(); // the slider may have moved before this script ran
main.addEventListener("input", showFrame);
main.addEventListener("change", ({ target }) => {
  if (target.matches("[data-frames]")) history.replaceState(null, "", `?${new URLSearchParams(new FormData(target.form))}`);
});

const CHARTS = "[data-reads], [data-values]";
main.addEventListener("pointermove", read);
main.addEventListener("pointerdown", read);
main.addEventListener("pointercancel", hideReadings); // the finger scrolls the page
// A lifted finger leaves too, but its reading stays until the next touch.
main.addEventListener("pointerleave", ({ pointerType }) => pointerType === "touch" || hideReadings());

function hideReadings() {
  for (const each of main.querySelectorAll(".chart > span:not([hidden])")) each.hidden = true;
}

// Marks the chart's column under the pointer, and shows its values.
function read(event) {
  hideReadings();
  const chart = event.target.closest(CHARTS);
  const texts = chart ? textsOf(chart) : [];
  if (!texts.length) return;
  const { left, width } = chart.getBoundingClientRect();
  const atPoints = "atPoints" in chart.dataset;
  const columns = atPoints ? texts.length - 1 : texts.length;
  const place = Math.max(0, Math.min(texts.length - 1, (atPoints ? Math.round : Math.floor)((columns * (event.clientX - left)) / width)));
  const [cursor, reading] = chart.querySelectorAll(":scope > span");
  Object.assign(cursor.style, { left: `${(100 * place) / columns}%`, width: atPoints ? "3px" : `${100 / columns}%` });
  reading.textContent = texts[place];
  cursor.hidden = reading.hidden = false;
}

function textsOf(chart) {
  if (chart.dataset.values) return JSON.parse(chart.dataset.values);
  const table = document.getElementById(chart.dataset.reads);
  if (!table) return [];
  const [, ...names] = [...table.tHead.rows[0].cells].map((cell) => cell.textContent);
  return [...table.tBodies[0].rows].map((row) => {
    const [label, ...values] = [...row.cells].map((cell) => cell.textContent);
    return [label, ...values.flatMap((value, place) => (value ? `${names[place]} ${value}` : []))].join(" · ");
  });
}

// Folded cards keep a phone's page short. A wide screen has room for them, and a link's target must be seen.
const isWide = matchMedia("(min-width: 860px)").matches;
for (const card of main.querySelectorAll(".fold")) card.open ||= isWide || location.hash === `#${card.id}`;
