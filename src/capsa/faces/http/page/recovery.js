// The recovery words: printed, and tried once.

import { call } from "./api.js";
import { button, h, openDialog } from "./dom.js";

const WORDS = 24;
const ASKED = 3;

// Show the page with the words, and print it.
export async function printKit() {
  await call("GET", "/keys").then(({ unlocked }) => unlocked || call("GET", "/files?limit=1")); // asks for the passphrase
  const frame = h("iframe", { src: "/api/v1/kit", title: "The recovery page" });
  const dialog = openDialog("Your recovery page", h("p", {}, "If this computer is lost, this page brings everything back. Print it, and keep it where you keep your passport. Anyone who has it can read your files."),
    frame, h("footer", {}, button("Close", () => dialog.close()), button("Print", () => frame.contentWindow.print(), { look: "primary" })));
  dialog.classList.add("kit");
}

// Ask for some of the words; `done` is called when they are right.
export function tryWords(done) {
  const places = new Set();
  while (places.size < ASKED) places.add(1 + crypto.getRandomValues(new Uint32Array(1))[0] % WORDS);
  const fields = [...places].sort((one, other) => one - other).map((place, index) =>
    h("input", { id: `word-${place}`, "data-place": place, required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false", autofocus: index === 0 }));
  const wrong = h("p", { class: "wrong", role: "alert" });

  async function check(event) {
    event.preventDefault();
    wrong.textContent = "";
    try {
      const { right } = await call("POST", "/kit/try", { words: Object.fromEntries(fields.map((field) => [field.dataset.place, field.value])) });
      if (!right) wrong.textContent = "That is not right. Compare with the paper, number by number.";
      else { dialog.close(); done(); }
    } catch (problem) {
      wrong.textContent = problem.message;
    }
  }

  const dialog = openDialog("Test recovery", h("p", {}, "Take the printed page, and type these of its 24 words. Then you know that it works."),
    h("form", { class: "words", onsubmit: check },
      fields.map((field) => h("div", {}, h("label", { for: field.id }, `Word ${field.dataset.place}`), field)),
      wrong, h("footer", { class: "actions" }, h("button", { class: "primary" }, "Check"))));
}
