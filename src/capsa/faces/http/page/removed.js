// What was removed and can still be taken back.

import { call } from "./api.js";
import { button, empty, h, notify, notifyProblem } from "./dom.js";
import { restoreAll } from "./removing.js";
import { ago, count, size, span } from "./words.js";

const HOUR_MS = 3600000;

export const title = "Removed";
export const icon = "trash";

export async function show(place, main, after = "") {
  main.replaceChildren(h("div", { class: "title" }, h("div", {}, h("h1", {}, "Removed"), h("p", { class: "told" }, "Looking …"))));
  const { removed, more, next } = await call("GET", `/trash?${new URLSearchParams({ after })}`);
  main.replaceChildren(h("div", { class: "title" }, h("div", {}, h("h1", {}, "Removed"),
    removed.length > 0 && h("p", { class: "told" }, `${count(removed.length, "file")}${more ? " and more" : ""}. They are gone for good after about 30 days.`))));
  if (!removed.length) {
    main.append(empty("trash", "Nothing was removed", "What you remove stays here for about 30 days."));
    return;
  }
  const back = (entry) => async (event) => {
    event.target.disabled = true;
    try {
      await restoreAll([entry]);
      notify(`${entry.key} is back.`);
    } catch (problem) {
      notifyProblem(problem);
    }
    await show(place, main);
  };
  const now = Date.now();
  main.append(h("ul", { class: "binned sheet" }, removed.map((entry) => h("li", {},
    h("div", {}, h("span", { class: "name" }, entry.key),
      h("span", { class: "quiet" }, [size(entry.size), entry.removed && `removed ${ago(entry.removed)}`, entry.until && `for ${span(Math.ceil((Date.parse(entry.until) - now) / HOUR_MS) * 3600)} more`, entry.state === "partly" && "not all of it is left"].filter(Boolean).join(" · "))),
    entry.state === "gone" ? h("span", { class: "quiet" }, "gone") : button("Take back", back(entry), { "aria-label": `Take back ${entry.key}` })))));
  if (next) main.append(h("p", { class: "actions" }, button("Show the next ones", () => show(place, main, next).catch(notifyProblem))));
}
