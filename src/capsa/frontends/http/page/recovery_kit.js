// The recovery kit: shown, printed and confirmed, and its words tested once.

import { call } from "./api.js";
import { button, doing, h, openDialog } from "./dom.js";
import { apiUrl } from "./session.js";

const WORDS = 24;
const ASKED = 3;

// Show the recovery kit. Its words count as shown only when the person confirms them: a browser does not tell whether
// a page was really printed.
export async function printKit() {
  await call("GET", "/keys").then(({ unlocked }) => unlocked || call("GET", "/files?limit=1")); // asks for the passphrase
  const frame = h("iframe", { src: apiUrl("/kit?preview=true"), title: "The recovery kit", onload: checkLoaded });
  const wrong = h("p", { class: "wrong", role: "alert" });
  const print = button("Print", () => frame.contentWindow.print(), { look: "primary", disabled: true });
  const confirm = button("I have the words on paper", doing(async () => {
    await call("POST", "/kit/confirm");
    dialog.close();
  }), { picture: "check", disabled: true });
  const dialog = openDialog("Your recovery kit",
    h("p", {}, "Print this kit, or write down its 24 words in order. Without them, you cannot recover your files if this computer is lost."),
    frame, wrong, h("footer", {}, button("Not now", () => dialog.close(), { look: "plain" }), print, confirm));
  dialog.classList.add("kit");

  function checkLoaded() {
    const hasWords = frame.contentDocument?.querySelectorAll(".words td").length === WORDS;
    print.disabled = confirm.disabled = frame.hidden = !hasWords;
    wrong.textContent = hasWords ? "" : "The recovery kit could not be loaded. Close this dialog, and try again.";
  }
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

  const dialog = openDialog("Test recovery", h("p", {}, "Take your recovery kit, and type these three of its 24 words."),
    h("form", { class: "words", onsubmit: check },
      fields.map((field) => h("div", {}, h("label", { for: field.id }, `Word ${field.dataset.place}`), field)),
      wrong, h("footer", { class: "actions" }, h("button", { class: "primary" }, "Check"))));
}
