// What changed in a folder between two days.

import { call } from "./api.js";
import { button, h, notifyProblem, openDialog } from "./dom.js";
import { count, dayAndTime, size } from "./format.js";
import { icon } from "./icons.js";

const LOOKS = { added: ["plus", "Added"], removed: ["minus", "Removed"], changed: ["again", "Changed"] };

// Open a list of what differs in a folder between one of the `days` and another, at first today; for the newest, the one before.
export function openChanges(folder, days, index) {
  const told = h("p", { role: "status" });
  const list = h("ul", { class: "changes" });
  const more = h("div", { class: "actions" });
  const label = (place) => dayAndTime(days[place].created);
  const other = h("select", { id: "other-day", onchange: () => load() }, h("option", { value: "now" }, "today"),
    days.map((_, place) => place).reverse().filter((place) => place !== index).map((place) => h("option", { value: place }, label(place))));
  openDialog(`What changed in ${folder ? folder.slice(0, -1) : "all files"}`,
    h("div", { class: "between" }, h("label", { for: "other-day" }, `Between ${label(index)} and`), other), told, list, more);
  if (index > 0 && index === days.length - 1) other.value = index - 1;
  let loading;

  async function load(from = "") {
    const mine = (loading = {});
    const then = other.value === "now" ? days.length : Number(other.value);
    const at = (place) => days[place]?.id ?? "now";
    const query = new URLSearchParams({ before: at(Math.min(index, then)), after: at(Math.max(index, then)), prefix: folder, start_after: from });
    if (!from) {
      told.textContent = "Looking …";
      list.replaceChildren();
    }
    more.replaceChildren();
    try {
      const { changes, next } = await call("GET", `/snapshots/diff?${query}`);
      if (mine !== loading) return;
      list.append(...changes.map((one) => row(one, folder)));
      const number = count(list.children.length, "file");
      told.textContent = next ? `${number} and more` : list.children.length ? number : "Nothing changed.";
      if (next) more.replaceChildren(button("Show more", () => load(next)));
    } catch (problem) {
      notifyProblem(problem);
    }
  }
  load();
}

function row({ key, what, before, after }, folder) {
  const [picture, text] = LOOKS[what];
  const sizes = [...new Set([before, after].filter(Boolean).map((one) => size(one.size)))].join(" → ");
  return h("li", { class: what }, icon(picture), h("div", {}, h("span", { class: "name" }, key.slice(folder.length)), h("span", { class: "quiet" }, `${text} · ${sizes}`)));
}
