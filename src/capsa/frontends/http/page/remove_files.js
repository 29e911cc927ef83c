// Remove files and folders, and restore them.

import { call, keyPath, Problem } from "./api.js";
import { meanwhile, notify, notifyProblem } from "./dom.js";
import { bare, nameOf } from "./folder_entries.js";
import { count } from "./format.js";

const UNDONE_AT_ONCE = 250; // so many of the longest keys fit into a request

// Remove them; `gone(keys)` hears of those that were, also after a failure, and `back()` that this was undone.
export async function removeEntries(entries, gone, back) {
  const removed = [];
  const keys = [];
  try {
    await meanwhile(`Removing ${nameOf(entries)} …`, (async () => {
      for (const entry of entries) {
        const done = await call("DELETE", `/files/${keyPath(bare(entry.key))}${entry.folder ? "?recursive=true" : ""}`);
        for (const { key } of done.removed) keys.push(key);
        removed.push(entry);
      }
    })());
  } finally {
    gone(removed.map(({ key }) => key));
    if (removed.length) notify(`${nameOf(removed)} ${removed.length === 1 ? "is" : "are"} removed.`, { label: "Undo", action: () => meanwhile("Restoring …", undo(keys)).catch(notifyProblem).then(back) });
  }
}

async function undo(keys) {
  const answers = [];
  for (let start = 0; start < keys.length; start += UNDONE_AT_ONCE) answers.push(await call("POST", "/bin/undo", { keys: keys.slice(start, start + UNDONE_AT_ONCE) }));
  checkBack(answers);
}

// Restore a file or a folder from the bin. Return the `key` that it has now, and its `path` if it was written to the disk.
export async function restoreRemoved(key) {
  const done = await meanwhile(`Restoring ${bare(key)} …`, call("POST", "/bin/restore", { key }));
  checkBack([done]);
  return done;
}

function checkBack(answers) {
  const failed = answers.reduce((sum, one) => sum + one.failed, 0);
  if (failed) throw new Problem({ title: `${count(failed, "file")} could not be restored.`, hint: answers.find((one) => one.failed).failure });
}
