// What all first steps share: the form that makes the home, and what was typed. Only what is no secret of the owner
// outlasts the page.

import { button, h } from "./dom.js";

const NAME_MAX = 64;
const LOOK_EVERY_MS = 500;

export const typed = JSON.parse(localStorage.getItem("first-steps") ?? "{}");
export const remember = (change) => localStorage.setItem("first-steps", JSON.stringify(Object.assign(typed, change)));
export const sentences = (problem) => [problem.message, problem.hint].filter(Boolean).join(" ");

// A field for `typed[id]`.
export const nameField = (id, label, note, attributes) => h("div", {},
  h("label", { for: id, class: "asked" }, label),
  h("input", { id, value: typed[id] ?? "", required: true, maxlength: NAME_MAX, oninput: (event) => remember({ [id]: event.target.value }), ...attributes }),
  h("p", { class: "note" }, note));

// `make(passphrase)` makes the home; it returns false if it did not, and has shown why.
export function form(label, known, make, ...fields) {
  const passphrase = h("input", { id: "passphrase", type: "password", autocomplete: "off", "aria-describedby": "passphrase-note" });
  const wrong = h("p", { class: "wrong", role: "alert" });
  const go = h("button", { class: "primary" }, label);

  async function submit(event) {
    event.preventDefault();
    wrong.textContent = "";
    go.disabled = true;
    go.textContent = "One moment …";
    try {
      if (await make(passphrase.value)) return enter();
    } catch (problem) {
      if (problem.status === 404) return enter();
      wrong.textContent = sentences(problem);
    }
    go.textContent = label;
    go.disabled = false;
  }

  return h("form", { onsubmit: submit, oninput: () => { wrong.textContent = ""; } }, fields,
    h("details", {}, h("summary", {}, "Protect it with a passphrase"),
      h("label", { for: "passphrase" }, "Passphrase"), passphrase,
      h("p", { class: "note", id: "passphrase-note" }, "You type it when you use your files. Without one, whoever can read this computer's disk can read them. You can set it later, too.")),
    h("p", { class: "note" }, "Everything is kept in the folder ", h("span", { class: "mono" }, known.folder), "."),
    wrong,
    h("div", { class: "actions" }, button("Back", () => { location.hash = ""; }, { look: "plain", picture: "back" }), go));
}

// Go to the new home's own page once its node answers here: that knows no first steps.
export async function enter() {
  const lost = location.hash === "#/lost";
  localStorage.removeItem("first-steps");
  if (lost) localStorage.setItem("homecoming", "begun");
  document.getElementById("main").replaceChildren(h("div", { class: "making", role: "status" },
    h("h1", {}, "Your home is ready"), h("progress", { "aria-label": "Starting" }), h("p", { class: "quiet" }, "It starts now. This takes a few seconds.")));
  for (;;) {
    try {
      if ((await fetch("/api/v1/first-steps", { cache: "no-store" })).status === 404) break;
    } catch { /* it is starting */ }
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
  history.replaceState(null, "", lost ? "/#/homecoming/" : "/#/welcome/");
  location.reload();
}
