// What would become of this owner's files without some computers, in a few short sentences.

import { h } from "./dom.js";
import { count, list, size } from "./format.js";

export const endangered = (loss) => loss.lost + loss.older + loss.in_snapshots + loss.unknown + loss.unlisted;

// What has no copy left, or may have none, of the owner's and of others'; nothing if all is safe, or `loss` is null.
export function lossLines(loss, noun = "file") {
  if (!loss) return [];
  const lost = [loss.lost && `${count(loss.lost, noun)} of yours`, loss.older && count(loss.older, "older version"), loss.in_snapshots && `${count(loss.in_snapshots, "file")} of earlier days`].filter(Boolean);
  const silent = `${list(loss.silent) || "A computer"} did not answer`;
  return [
    lost.length && `No copy left: ${lost.join(", ")}.`,
    loss.unknown && `${silent}, so the copies of ${count(loss.unknown, "file")} could not be checked.`,
    loss.names.length && `Among them: ${loss.names.join(", ")}.`,
    loss.unlisted && `Not known: the newest files of ${count(loss.unlisted, "computer")} of yours.`,
    loss.metadata && !endangered(loss) && (loss.silent.length ? `${silent}, so the copies of your catalog and snapshots could not be checked.`
      : "No other computer that is on has a part of your catalog or of a snapshot, so files or earlier days could not be opened."),
    loss.others.length && `Of other people's files, no other computer that is on has ${loss.others.slice(0, 8).map((one) => `${size(one.size)} of ${one.name}'s`).join(", ")}.`,
    loss.offloaded_short && `Too few other computers stay for all copies of ${count(loss.offloaded_short, "file")} that this computer has no copy of. Invite another person.`,
  ].filter(Boolean);
}

export function tellLoss(house, loss, here) {
  const names = [...new Set(house.nodes.map((node) => node.name))];
  const people = names.length > 3 ? `${names.slice(0, 2).join(", ")} and ${names.length - 2} others` : names.join(" and ");
  const where = house.name ? `Without ${house.name} (${people})` : `Without ${people}`;
  const told = [];
  if (!loss.files && !endangered(loss)) told.push(`${where}, nothing would be lost: you have stored nothing yet.`);
  else if (loss.lost) told.push(h("strong", { class: "bad" }, `${where}, you would lose ${loss.lost === loss.files ? "all " : ""}${count(loss.lost, "file")}.`));
  else told.push(h("strong", {}, `${where}, you would ${loss.unknown ? "probably " : ""}lose no ${loss.older + loss.in_snapshots ? "current " : ""}file.`));
  told.push(...lossLines({ ...loss, lost: 0 }));
  if (loss.one_copy) told.push(`${count(loss.one_copy, "file")} would have a single copy left, until new ones are made.`);
  else if (loss.fewer) told.push(`${count(loss.fewer, "file")} would have fewer copies, until new ones are made.`);
  if (loss.targets.length) told.push(`This counts the copies on ${list(loss.targets)}.`);
  const back = !endangered(loss) && !loss.metadata ? "everything" : loss.lost + loss.unknown < loss.files && "the rest";
  if (back && house.nodes.some((node) => node.node === here)) told.push(`This computer's keys would be gone, too: your 24 recovery words bring ${back} back.`);
  return told.flatMap((one) => [one, " "]);
}
