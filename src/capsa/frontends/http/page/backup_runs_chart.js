// The latest runs of a backup: a small bar chart, and the same as a table for those who want the details.

import { button, h, openDialog } from "./dom.js";
import { count, dayAndTime, size } from "./format.js";

// For each outcome: its name, its colour, and the mark that tells it apart without colours.
const OUTCOMES = {
  stored: { name: "Stored", look: "good", mark: "" },
  uncopied: { name: "Not on a disk", look: "warn", mark: "!" },
  incomplete: { name: "Incomplete", look: "warn", mark: "!" },
  failed: { name: "Failed", look: "bad", mark: "×" },
};
const UNCOPIED = "Stored on this computer, but no separate disk or cloud storage could be updated at that time";

const newData = (run) => (run.new_bytes ? size(run.new_bytes) : "none");

function bar(run, most) {
  const { name, look, mark } = OUTCOMES[run.outcome];
  const column = h("span", {});
  column.style.height = `${Math.round((70 * run.new_bytes) / most)}%`; // the rest is for the mark
  return h("span", { class: look, "data-mark": mark, title: `${dayAndTime(run.began)}: ${name}. New data: ${newData(run)}.` }, column);
}

// Say how many runs had each outcome: `4 stored, 1 failed`.
function tally(runs) {
  return Object.entries(OUTCOMES).flatMap(([outcome, { name }]) => {
    const number = runs.filter((run) => run.outcome === outcome).length;
    return number ? [`${number} ${name.toLowerCase()}`] : [];
  }).join(", ");
}

function runRows(run) {
  const { name, look } = OUTCOMES[run.outcome];
  const reason = run.outcome === "uncopied" ? UNCOPIED : run.reason;
  return h("tbody", {},
    h("tr", {}, h("td", {}, dayAndTime(run.began)), h("td", { class: look }, name), h("td", { class: "number" }, newData(run))),
    reason !== "" && h("tr", {}, h("td", { colspan: 3, class: "note" }, reason)));
}

function openRuns(key, runs) {
  openDialog(`History of ${key}`, h("table", { class: "history" },
    h("thead", {}, h("tr", {}, h("th", {}, "Started"), h("th", {}, "Result"), h("th", { class: "number" }, "New data"))),
    runs.map(runRows).reverse()));
}

// Return the chart of a backup's runs, the oldest on the left; nothing before the first run.
export function runsChart({ key, runs }) {
  if (!runs.length) return null;
  const most = Math.max(...runs.map((run) => run.new_bytes));
  const summary = `${count(runs.length, "run")} since ${dayAndTime(runs[0].began)}: ${tally(runs)}.`;
  return h("figure", { class: "runs" },
    h("div", { role: "img", "aria-label": `Chart of the runs of ${key}: ${tally(runs)}` }, runs.map((run) => bar(run, most || 1))),
    h("figcaption", { class: "note" }, summary, most ? ` The bars show new data, up to ${size(most)}. ` : " There was no new data. ",
      button("History", () => openRuns(key, runs), { look: "plain", "aria-label": `History of ${key}` })));
}
