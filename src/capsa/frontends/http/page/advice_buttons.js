// The buttons and links with which a person follows the node's advice.

import { call } from "./api.js";
import { askForm, button, doing, h } from "./dom.js";

// Return the element for one of the `buttons` that the node sends with its advice.
export const remedyButton = ({ label, link, remedy }) =>
  link ? h("a", { class: "button", href: link }, label) : button(label, doing(() => followRemedy(remedy)));

// Carry out a remedy. The node acknowledges only those warnings that the person has seen here and confirmed.
export async function followRemedy(remedy, confirmed = []) {
  const { to_confirm: lines, link } = await call("POST", "/local/remedies", { remedy, confirmed });
  if (link) location.hash = link;
  if (lines.length === 0) return;
  const agrees = await askForm("Acknowledge these warnings?", "Acknowledge", () => true,
    h("ul", {}, lines.map((line) => h("li", {}, line))),
    h("p", { class: "note" }, "capsa then stops warning you of this. Restore the files that you still need first."));
  if (agrees) await followRemedy(remedy, lines);
}
