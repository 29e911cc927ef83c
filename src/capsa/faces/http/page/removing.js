// Remove files and folders, and take them back.

import { call, keyPath } from "./api.js";
import { notify, notifyProblem } from "./dom.js";
import { count } from "./words.js";

const AT_ONCE = 4;

// Remove them; `back` is called when the person took that back.
export async function removeEntries(entries, back) {
  const removed = [];
  for (const { key, folder } of entries) {
    const path = folder ? `${keyPath(key.slice(0, -1))}?recursive=true` : keyPath(key);
    removed.push(...(await call("DELETE", `/files/${path}`)).removed);
  }
  const [one] = entries;
  const text = entries.length === 1 ? `${one.name} is removed.` : `${count(entries.length, "file")} are removed.`;
  notify(text, { label: "Undo", action: async () => {
    try {
      await restoreAll(removed);
      back();
    } catch (problem) {
      notifyProblem(problem);
    }
  } });
}

// Take back what a removal, or a line of the trash, was about. Of a file with several versions it is the newest; the
// others stay in the trash.
export async function restoreAll(removed) {
  const left = [...removed];
  const work = async () => {
    for (let one = left.pop(); one; one = left.pop()) await call("POST", "/trash/restore", { key: one.key, version: one.id });
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
}
