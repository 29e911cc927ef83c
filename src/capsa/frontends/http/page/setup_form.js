// What all setup steps share: the form that creates the data directory, and the typed values. The browser remembers
// only values that are not secrets of the owner.

import { button, choice, h, sentences } from "./dom.js";
import { size } from "./format.js";
import { ROUTER_NOTE } from "./port_forwarding.js";
import { apiUrl } from "./session.js";

const NAME_MAX = 64;
const LOOK_EVERY_MS = 500;

export const typed = JSON.parse(localStorage.getItem("first-steps") ?? "{}");
export const remember = (change) => localStorage.setItem("first-steps", JSON.stringify(Object.assign(typed, change)));

// A field for `typed[id]`.
export const nameField = (id, label, note, attributes) => h("div", {},
  h("label", { for: id, class: "asked" }, label),
  h("input", { id, value: typed[id] ?? "", required: true, pattern: ".*\\S.*", title: "A name needs more than spaces.", maxlength: NAME_MAX, oninput: (event) => remember({ [id]: event.target.value }), ...attributes }),
  h("p", { class: "note" }, note));

// `make(settings)` makes the home; it returns false if it did not, and has shown why.
export function form(label, known, make, ...fields) {
  const passphrase = h("input", { id: "passphrase", type: "password", autocomplete: "off", "aria-describedby": "passphrase-note" });
  const space = h("input", { id: "space", type: "number", min: 0, max: 1e7, step: "any", required: true, value: typed.space ?? known.capacity / 1e9, "aria-describedby": "space-note", oninput: () => remember({ space: space.value }) });
  const wrong = h("p", { class: "wrong", role: "alert" });
  const go = h("button", { class: "primary" }, label);

  async function submit(event) {
    event.preventDefault();
    wrong.textContent = "";
    go.disabled = true;
    go.textContent = "One moment …";
    try {
      if (await make({ passphrase: passphrase.value, ...(space.matches(":disabled") ? { capacity: known.capacity } : { capacity: Math.round(space.value * 1e9), map_port: Boolean(typed.router) }) })) return enter();
    } catch (problem) {
      if (problem.status === 404) return enter();
      wrong.textContent = sentences(problem);
    }
    go.textContent = label;
    go.disabled = false;
  }

  return h("form", { onsubmit: submit, oninput: () => { wrong.textContent = ""; } }, fields,
    h("fieldset", { class: "sharing" }, h("div", {}, h("label", { for: "space", class: "asked" }, "How much space do you give the others?"), h("div", { class: "row amount" }, space, "GB at most"),
      h("p", { class: "note", id: "space-note" }, `This disk has ${size(known.free)} free. You can change it later.`)),
    h("fieldset", {}, h("legend", {}, "Do the other members live in another household?"),
      choice("checkbox", "router", "Yes, ask my router to forward a port", ROUTER_NOTE, { checked: Boolean(typed.router), onchange: ({ target }) => remember({ router: target.checked }) }))),
    h("details", {}, h("summary", {}, "Protect it with a passphrase"),
      h("label", { for: "passphrase" }, "Passphrase"), passphrase,
      h("p", { class: "note", id: "passphrase-note" }, "You type it when you use your files. Without one, whoever can read this computer's disk can read them. You can set it later, too.")),
    h("p", { class: "note" }, "capsa's data directory is ", h("span", { class: "mono" }, known.folder), "."),
    wrong,
    h("div", { class: "actions" }, button("Back", () => { location.hash = ""; }, { look: "plain", picture: "back" }), go));
}

// Show or hide the questions of a `form` that concern other members, and return it.
export function askAboutOthers(element, isAsked) {
  Object.assign(element.querySelector(".sharing"), { hidden: !isAsked, disabled: !isAsked });
  return element;
}

// Go to the new home's own page once its node answers here: that knows no first steps.
export async function enter() {
  const lost = location.hash === "#/lost";
  localStorage.removeItem("first-steps");
  if (lost) localStorage.setItem("homecoming", "begun");
  if (location.hash === "#/disk") localStorage.setItem("with-disk", "chosen");
  document.getElementById("main").replaceChildren(h("div", { class: "making", role: "status" },
    h("h1", {}, "capsa is set up"), h("progress", { "aria-label": "Starting" }), h("p", { class: "quiet" }, "The node is starting, which takes a few seconds.")));
  for (;;) {
    try {
      if ((await fetch(apiUrl("/first-steps"), { cache: "no-store" })).status === 404) break;
    } catch { /* it is starting */ }
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
  history.replaceState(null, "", lost ? "/#/homecoming/" : "/#/welcome/");
  location.reload();
}
