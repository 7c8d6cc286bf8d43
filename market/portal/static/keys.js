// A home's own key, or an administrator's voting key: the browser makes it, keeps it and signs with it. No script can read it, not even this one.
const hex = (buffer) => Array.from(new Uint8Array(buffer), (byte) => byte.toString(16).padStart(2, "0")).join("");
const bytes = (text) => Uint8Array.from(text.match(/../g), (pair) => parseInt(pair, 16));

// Runs one request on the private keys, which are stored by their public keys; resolves once it is on disk.
function stored(mode, ask) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open("wattloom");
    opening.onupgradeneeded = () => opening.result.createObjectStore("keys");
    opening.onerror = () => reject(opening.error);
    opening.onsuccess = () => resolve(opening.result);
  }).then((database) => new Promise((resolve, reject) => {
    const transaction = database.transaction("keys", mode, { durability: "strict" });
    const request = ask(transaction.objectStore("keys"));
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
    database.close();
  }));
}

const find = (publicKey) => stored("readonly", (keys) => keys.get(publicKey));

async function make(form) {
  const pair = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign"]);
  const publicKey = hex(await crypto.subtle.exportKey("spki", pair.publicKey));
  await stored("readwrite", (keys) => keys.put(pair.privateKey, publicKey));
  navigator.storage.persist?.();
  form.elements.public_key.value = publicKey;
}

async function sign(form) {
  const { signature } = form.elements;
  const key = await find(signature.dataset.publicKey);
  if (key) signature.value = hex(await crypto.subtle.sign({ name: "ECDSA", hash: "SHA-256" }, key, bytes(signature.dataset.body)));
}

document.addEventListener("submit", (event) => {
  const form = event.target;
  const fill = form.elements.signature ? sign : form.elements.public_key && make;
  if (!fill) return;
  event.preventDefault();
  fill(form).finally(() => form.submit()); // the portal explains a field that stays empty
});

for (const note of document.querySelectorAll("[data-key-here]")) {
  find(note.dataset.publicKey).then((key) => key && (note.textContent = note.dataset.keyHere));
}

// A page has a part for each voting key. It shows those of the keys that this browser keeps, or says that it has none.
for (const part of document.querySelectorAll("[data-with-key]")) {
  find(part.dataset.withKey).then((key) => {
    if (!key) return;
    part.hidden = false;
    for (const note of document.querySelectorAll("[data-without-key]")) note.hidden = true;
  });
}
