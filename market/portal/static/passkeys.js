// Passkeys: the browser makes or uses one, and the portal checks it.
async function send(address, body) {
  const answer = await fetch(address, { method: "POST", body });
  if (!answer.ok) throw new Error(`status${answer.status}`);
  return answer.json();
}

async function perform(button) {
  const makes = button.dataset.passkey === "make";
  let body = makes ? new URLSearchParams(new FormData(button.form)) : undefined; // has the password
  const options = await send(button.dataset.begin, body);
  const finish = new URL(button.dataset.finish, location.href);
  if (makes) {
    const made = await navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options) });
    finish.searchParams.set("device", navigator.userAgentData?.platform || navigator.platform);
    body.set("answer", JSON.stringify(made));
  } else {
    const used = await navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(options) });
    finish.searchParams.set("id", used.id);
    body = JSON.stringify(used);
  }
  location.assign((await send(finish, body)).next);
}

for (const button of document.querySelectorAll("[data-passkey]")) {
  const problem = document.querySelector("[data-passkey-problem]");
  button.addEventListener("click", (event) => {
    event.preventDefault();
    if (button.type === "submit" && !button.form.reportValidity()) return;
    problem.textContent = "";
    perform(button).catch((error) => (problem.textContent = problem.dataset[error.message] ?? problem.dataset.passkeyProblem));
  });
}
