// Shows what `wattloom negotiate list --json` has written. The file is read here and sent nowhere.
const card = document.getElementById("negotiations");
const { priceUnit, zone, locale } = card.dataset;
const words = JSON.parse(card.dataset.words);
const [list, status] = ["ul", "[role=status]"].map((name) => card.querySelector(name));
const MOST_BYTES = 1_000_000;

function element(name, ...children) {
  const made = document.createElement(name);
  made.append(...children);
  return made;
}

function row({ side, state, terms }) {
  const when = new Date(1000 * terms.starts_at_s).toLocaleString(locale, { dateStyle: "medium", timeStyle: "short", timeZone: zone });
  const what = words[side]
    .replace("%(energy)s", `${(terms.energy_wh / 1000).toLocaleString(locale)} kWh`)
    .replace("%(price)s", `${(terms.price_nano_per_wh / 1e4).toLocaleString(locale, { maximumFractionDigits: 4 })} ${priceUnit}`);
  return element("li", element("span", when, element("br"), element("small", what)), element("b", words[state]));
}

card.querySelector("input").addEventListener("change", async ({ target: { files: [file] } }) => {
  if (!file) return;
  try {
    list.replaceChildren(...JSON.parse(await file.slice(0, MOST_BYTES).text()).map(row));
    status.textContent = list.children.length ? "" : words.none;
  } catch {
    list.replaceChildren();
    status.textContent = words.wrong;
  }
});
