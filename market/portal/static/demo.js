// Keeps the clock in a demo's banner running, and loads the page again when the start or a skip has ended.
const EVERY_MS = 2000;
let isWaiting = document.querySelector("#demo-banner[data-waits], #not-ready") !== null;
// A reload would lose what the visitor has typed, or cancel the form that is being sent.
for (const kind of ["input", "submit"]) addEventListener(kind, () => (isWaiting = false));

async function tick() {
  const banner = document.getElementById("demo-banner");
  if (document.hidden || !banner) return;
  const answer = await fetch(`/demo/banner?next=${encodeURIComponent(location.pathname + location.search)}`);
  const fresh = new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("demo-banner");
  if (!answer.ok || !banner.isConnected) return;
  if (isWaiting && !("waits" in fresh.dataset)) return location.reload();
  // Buttons that have not changed stay, so that they keep the focus and lose no click.
  if (skipOf(banner) !== skipOf(fresh)) return banner.replaceWith(fresh);
  banner.querySelector("#demo-clock").replaceWith(fresh.querySelector("#demo-clock"));
}

function skipOf(banner) {
  const button = banner.querySelector("#demo-skip");
  return button && button.textContent + button.getAttribute("formaction").split("&")[0];
}

const tickLater = () => setTimeout(() => tick().catch(() => {}).finally(tickLater), EVERY_MS);
tickLater();
