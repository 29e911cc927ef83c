// What is shown instead of a view: how to sign in, that the node does not answer, or an error.

import { remedyButton } from "./advice_buttons.js";
import { logIn } from "./api.js";
import { button, h } from "./dom.js";
import { icon } from "./icons.js";

const LOOK_EVERY_MS = 2000;

// Fill `place` with what is wrong. `again` shows the view once more. Returns what ends it.
export function showProblem(problem, place, again) {
  if (problem.status === 401) return showWayIn(place, again);
  if (problem.kind === "unreachable" && !problem.status) return showAway(place, again);
  place.replaceChildren(h("section", { class: "problem", role: "alert" }, icon("warning"),
    h("h1", {}, problem.message), problem.hint && h("p", {}, problem.hint),
    h("p", {}, button("Try again", again, { picture: "again" }), (problem.buttons ?? []).flatMap((one) => [" ", remedyButton(one)]))));
  return () => {};
}

function showWayIn(place, again) {
  const field = h("input", { id: "token", type: "password", autocomplete: "current-password", required: true, spellcheck: "false" });
  const wrong = h("p", { class: "wrong", role: "alert" });
  const form = h("form", { onsubmit: enter }, h("label", { for: "token" }, "Or type the token for programs"),
    h("div", { class: "row" }, field, h("button", { class: "primary" }, "Open")), wrong);
  place.replaceChildren(h("section", { class: "problem" }, icon("lock"), h("h1", {}, "This browser is not logged in."),
    h("p", {}, "On the computer where capsa runs, open it from the menu, or type ", h("code", {}, "capsa web"), ". It opens this page for you."), form));

  async function enter(event) {
    event.preventDefault();
    wrong.replaceChildren();
    try {
      await logIn(field.value.trim());
      again();
    } catch (problem) {
      wrong.replaceChildren(problem.status === 401 ? "This is not the token of this node." : problem.message);
      field.select();
    }
  }
  return () => {};
}

function showAway(place, again) {
  place.replaceChildren(h("section", { class: "problem", role: "alert" }, icon("clock"), h("h1", {}, "The node on this computer does not answer."),
    h("p", {}, "Open capsa from the menu, or type ", h("code", {}, "capsa web"), ". This page reconnects automatically as soon as capsa is running.")));
  const timer = setInterval(async () => {
    try {
      if ((await fetch("/healthz", { cache: "no-store" })).ok) {
        clearInterval(timer);
        again();
      }
    } catch { /* not yet */ }
  }, LOOK_EVERY_MS);
  return () => clearInterval(timer);
}
