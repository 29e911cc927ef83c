// Remove files and folders, and take them back.

import { call, keyPath, Problem } from "./api.js";
import { meanwhile, notify, notifyProblem } from "./dom.js";
import { bare, nameOf } from "./entries.js";
import { count } from "./words.js";

// Remove them; `gone(keys)` hears of those that were, also after a failure, and `back()` that this was undone.
export async function removeEntries(entries, gone, back) {
  const removed = [];
  try {
    await meanwhile(`Removing ${nameOf(entries)} …`, (async () => {
      for (const entry of entries) {
        await call("DELETE", `/files/${keyPath(bare(entry.key))}${entry.folder ? "?recursive=true" : ""}`);
        removed.push(entry);
      }
    })());
  } finally {
    gone(removed.map(({ key }) => key));
    const undo = async () => { for (const { key } of removed) await takeBack(key); };
    if (removed.length) notify(`${nameOf(removed)} ${removed.length === 1 ? "is" : "are"} removed.`, { label: "Undo", action: () => undo().catch(notifyProblem).then(back) });
  }
}

// Take a file or a folder back from the bin, and return the key that it has now.
export async function takeBack(key) {
  const done = await meanwhile(`Taking ${bare(key)} back …`, call("POST", "/bin/restore", { key }));
  if (done.failed) throw new Problem({ title: `${count(done.failed, "file")} did not come back.`, hint: done.failure });
  return done.key;
}
