// Rename files and folders, and move them: by a dialog, or by dragging them onto a folder.

import { call, Problem } from "./api.js";
import { askInBackup } from "./backed_up_folders.js";
import { askText, meanwhile, notify, notifyProblem } from "./dom.js";
import { chooseStored } from "./folder_dialog.js";
import { bare, nameOf, parentOf } from "./folder_entries.js";

const DRAGGED = "application/x-capsa-entries";

// Give each key of these pairs the other; nothing is replaced. Views hear of those that moved, also after a failure.
async function moveAll(pairs) {
  const moved = [];
  try {
    for (const [source, to] of pairs) {
      await call("POST", "/move", { source, to, only_new: true }).catch((problem) => {
        throw problem.status === 412 ? new Problem({ title: `${to} exists already.`, hint: "Rename one of the two." }) : problem;
      });
      moved.push([source, to]);
    }
  } finally {
    if (moved.length) dispatchEvent(new CustomEvent("moved", { detail: moved }));
  }
}

export async function rename(entry) {
  if (await askInBackup([entry], "Rename") === false) return;
  const name = await askText("Rename", "New name", "Rename", entry.name);
  if (name.includes("/")) throw new Problem({ title: "A name cannot have a slash." });
  if (name === "." || name === "..") throw new Problem({ title: "A name needs more than one or two dots." });
  if (name && name !== entry.name) await meanwhile(`Renaming ${entry.name} …`, moveAll([[bare(entry.key), parentOf(entry.key) + name]]));
}

// Move entries into a folder; without one, ask for it.
export async function move(entries, folder = null) {
  if (await askInBackup(entries, "Move") === false) return;
  const what = nameOf(entries);
  folder ??= await chooseStored(`Move ${what}`, "Move here", parentOf(entries[0].key), new Set(entries.map(({ key }) => key)));
  const pairs = entries.filter(({ key }) => parentOf(key) !== folder).map(({ key, name }) => [bare(key), folder + name]);
  if (folder === null || !pairs.length) return;
  await meanwhile(`Moving ${what} …`, moveAll(pairs));
  notify(`Moved ${what} to ${bare(folder) || "Files"}.`, { label: "Undo", action: () => moveAll(pairs.map(([from, to]) => [to, from])).catch(notifyProblem) });
}

// Let the rows in `place` be dragged onto what has a `data-folder`. `taken(index)` returns the entries that go along.
export function allowDragging(place, taken) {
  let dragged = [];
  let lit = null;
  const light = (target) => {
    lit?.classList.remove("target");
    (lit = target)?.classList.add("target");
  };
  const targetOf = (event) => {
    const target = event.dataTransfer.types.includes(DRAGGED) && dragged.length ? event.target.closest("[data-folder]") : null;
    return target && !dragged.some(({ key, folder }) => folder && target.dataset.folder.startsWith(key)) ? target : null;
  };
  place.addEventListener("dragstart", (event) => {
    const row = event.target.closest?.(".space [role=row]");
    if (!row) return;
    dragged = taken(row.index);
    event.dataTransfer.clearData();
    event.dataTransfer.setData(DRAGGED, nameOf(dragged));
    event.dataTransfer.setDragImage(row.firstChild, 20, 20);
    event.dataTransfer.effectAllowed = "move";
  });
  for (const kind of ["dragenter", "dragover"]) place.addEventListener(kind, (event) => {
    light(targetOf(event));
    if (lit) event.preventDefault();
  });
  place.addEventListener("drop", (event) => {
    const target = targetOf(event);
    light(null);
    if (!target) return;
    event.preventDefault();
    move(dragged, target.dataset.folder).catch(notifyProblem);
  });
  place.addEventListener("dragend", () => { dragged = []; light(null); });
}
