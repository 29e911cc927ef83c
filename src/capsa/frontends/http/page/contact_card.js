// The network's contact card, for a member who has lost a computer: to copy, and as a code to scan.

import { call } from "./api.js";
import { button, h, notifyProblem, openDialog } from "./dom.js";
import { copyText } from "./invite_panel.js";
import { drawCode } from "./qr_drawing.js";

export async function openCard() {
  let card;
  try {
    ({ card } = await call("GET", "/card"));
  } catch (problem) {
    notifyProblem(problem);
    return;
  }
  const text = h("textarea", { class: "mono", readonly: true, rows: 2, spellcheck: "false", "aria-label": "The contact card", onfocus: () => text.select() }, card);
  const code = h("div", { class: "code" });
  const dialog = openDialog("Contact card",
    h("p", {}, "The contact card tells a member's computer how to reach you. A member who has lost a computer, or sets up another one, needs a card and their 24 recovery words to recover their own files. The card does not let a new person join."),
    h("figure", {}, code), h("p", { class: "row" }, text, button("Copy", () => copyText(card, text), { look: "primary", autofocus: true })));
  dialog.classList.add("inviting");
  drawCode(code, card, "The contact card as a code to scan").catch(() => code.parentElement.remove()); // the text does as well
}
