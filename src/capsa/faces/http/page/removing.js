// Remove files and folders, and take them back.

import { call, keyPath, Problem } from "./api.js";
import { meanwhile, notify, notifyProblem } from "./dom.js";
import { bare, nameOf } from "./entries.js";
import { count } from "./words.js";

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
    if (removed.length) notify(`${nameOf(removed)} ${removed.length === 1 ? "is" : "are"} removed.`, { label: "Undo", action: () => meanwhile("Taking it back …", undo(keys)).catch(notifyProblem).then(back) });
  }
}

async function undo(keys) {
  const answers = [];
  for (let start = 0; start < keys.length; start += UNDONE_AT_ONCE) answers.push(await call("POST", "/bin/undo", { keys: keys.slice(start, start + UNDONE_AT_ONCE) }));
  checkBack(answers);
}

// Take a file or a folder back from the bin, and return the key that it has now.
export async function takeBack(key) {
  const done = await meanwhile(`Taking ${bare(key)} back …`, call("POST", "/bin/restore", { key }));
  checkBack([done]);
  return done.key;
}

function checkBack(answers) {
  const failed = answers.reduce((sum, one) => sum + one.failed, 0);
  if (failed) throw new Problem({ title: `${count(failed, "file")} did not come back.`, hint: answers.find((one) => one.failed).failure });
}
