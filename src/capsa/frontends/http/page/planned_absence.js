// Say that this computer will be off for a while, so that the others make no new copies because of it.

import { call } from "./api.js";
import { button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { day } from "./format.js";

const DAYS_MAX = 399;

const inDays = (days) => {
  const then = new Date();
  then.setDate(then.getDate() + days);
  return [then.getFullYear(), then.getMonth() + 1, then.getDate()].map((part) => `${part}`.padStart(2, "0")).join("-");
};

// `until` is what was said before, if anything; `changed` is called after a change.
export function openAbsence(until, changed) {
  const field = h("input", { id: "until", type: "date", required: true, min: inDays(1), max: inDays(DAYS_MAX), value: inDays(14), autofocus: true });
  const say = async (method, body) => {
    try {
      const told = await call(method, "/absence", body);
      dialog.close();
      const others = told.told ? "" : " No other computer is online now. Leave this computer on until one is, so that the others learn of the absence.";
      notify((told.until ? `This computer is away until ${day(told.until)}. You can switch it off.` : "This computer is not away.") + others);
      changed();
    } catch (problem) {
      notifyProblem(problem);
    }
  };
  const submit = (event) => { event.preventDefault(); say("PUT", { until: field.value }); };
  const dialog = openDialog("This computer will be away",
    h("p", {}, "Announce the absence before you switch this computer off for more than a few hours. The other computers then wait for it, and replace the copies that it holds only if just one copy would be left."),
    h("form", { onsubmit: submit }, h("label", { for: "until" }, "It is back on"), field,
      h("p", { class: "quiet note" }, "If you switch it on earlier, the other computers notice automatically."),
      h("footer", {}, until && button("It is not away", () => say("DELETE")), h("button", { class: "primary" }, "Announce the absence"))));
}
