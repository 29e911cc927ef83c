// How much this computer stores for other members, and how much they store for its owner.

import { call } from "./api.js";
import { h } from "./dom.js";
import { count, size } from "./format.js";

export async function showKeeping(place) {
  const { kept_for: keptFor, kept_by: keptBy, owners } = await call("GET", "/balance");
  if (!owners.length) return;
  const guests = owners.filter((owner) => owner.kept_for);
  const about = owners.some((owner) => owner.estimated) ? "about " : "";
  place.replaceChildren(h("h2", {}, "Who keeps what"), h("div", { class: "sheet keeping" },
    h("p", {}, guests.length
      ? `This computer keeps ${size(keptFor)} for ${count(guests.length, "person", "people")}. It cannot be read here: only its owners have the keys.`
      : "This computer keeps nothing for others yet. Data that arrives later cannot be read here, because only its owners have the keys."),
    h("p", {}, keptBy ? `Others keep ${about}${size(keptBy)} for you, and cannot read it either.` : about ? "What others keep for you is not known while they are off." : "Others keep nothing for you yet."),
    h("table", {},
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Person"), h("th", { scope: "col", class: "number" }, "You keep"), h("th", { scope: "col", class: "number" }, "They keep"))),
      h("tbody", {}, owners.map((owner) => h("tr", {}, h("th", { scope: "row" }, owner.name),
        h("td", { class: "number" }, owner.kept_for ? size(owner.kept_for) : "–", owner.limited && h("small", { class: "warn" }, " no more space")),
        h("td", { class: "number" }, owner.kept_by ? `${owner.estimated ? "about " : ""}${size(owner.kept_by)}` : "–")))))));
}
