// What would become of this owner's files without some computers, in a few short sentences.

import { h } from "./dom.js";
import { count } from "./words.js";

export function tellLoss(house, loss, here) {
  const names = [...new Set(house.nodes.map((node) => node.name))];
  const people = names.length > 3 ? `${names.slice(0, 2).join(", ")} and ${names.length - 2} others` : names.join(" and ");
  const where = house.name ? `Without ${house.name} (${people})` : `Without ${people}`;
  const told = [];
  if (!loss.files) told.push(`${where}, nothing would be lost: you have stored nothing yet.`);
  else if (loss.lost) told.push(h("strong", { class: "bad" }, `${where}, you would lose ${loss.lost === loss.files ? "all " : ""}${count(loss.lost, "file")}.`));
  else told.push(h("strong", {}, `${where}, you would ${loss.unknown ? "probably " : ""}lose no file.`));
  if (loss.unknown) told.push(`For ${count(loss.unknown, "file")} nobody can tell now: other copies are on computers that are off.`);
  if (loss.one_copy) told.push(`${count(loss.one_copy, "file")} would have a single copy left, until new ones are made.`);
  else if (loss.fewer) told.push(`${count(loss.fewer, "file")} would have fewer copies, until new ones are made.`);
  if (house.nodes.some((node) => node.node === here)) told.push("This computer's keys would be gone, too: your 24 recovery words bring everything back.");
  return told.flatMap((one) => [one, " "]);
}
