// Restore a file or a folder to this computer's disk. The node does the work, and Backups shows how far it is.

import { call } from "./api.js";
import { askForm, button, choice, h, notifyProblem, openDialog } from "./dom.js";
import { download } from "./downloads.js";
import { chooseLocal } from "./folder_dialog.js";
import { bare, nameOf } from "./folder_entries.js";
import { count, dayAndTime, size } from "./format.js";

// Restore what a `snapshot` shows, by default the newest. It can go `home` if it is backed up from this computer.
export async function openRestore(key, { home, snapshot }) {
  const made = snapshot ?? (await call("GET", "/snapshots")).snapshots.findLast(({ prefix, name }) => prefix === key && !name);
  if (!made) throw new Error(`${key} has no finished backup yet. What is stored so far is under Files.`);
  await askAndRestore([key], key, home, snapshot);
}

// Restore entries of Files as they were last backed up. `backups` has the result of `findBackups` for each.
export async function restoreEntries(entries, backups) {
  if (backups[0].local) await askAndRestore(entries.map(({ key }) => bare(key)), nameOf(entries), backups.every(({ here }) => here));
  else offerDownload(entries);
}

// A phone, or a browser on another computer, may not write to the disks of the node's computer.
function offerDownload(entries) {
  const dialog = openDialog(`Restore ${nameOf(entries)}`,
    h("p", {}, "To put files back into their folder, open capsa on the computer that has the folder, and choose Restore there. On this device, you can download a copy."),
    h("footer", {}, button("Download", () => { dialog.close(); download(entries).catch(notifyProblem); }, { look: "primary", picture: "download" })));
}

async function askAndRestore(keys, name, home, snapshot) {
  const where = !home ? "other" : await askForm(`Restore ${name}`, "Restore", (values) => values.where,
    h("p", {}, snapshot
      ? `It comes back as it was on ${dayAndTime(snapshot.created)}.`
      : "It comes back as it was last backed up. For a file that was deleted before that, go to Earlier days."),
    choice("radio", "where", "To the original location", "Files that you have changed since are replaced. capsa first saves their current versions under Files, in “before-restore”. New files are kept.", { value: "home", checked: true }),
    choice("radio", "where", "Into another folder", "No file on this computer is replaced.", { value: "other" }));
  const into = where === "other" ? await chooseLocal(`Restore ${name} into`, "Restore here") : null;
  if (where !== "home" && !into) return;
  for (const key of keys) await call("POST", "/local/backups/restore", { key, at: snapshot?.id ?? null, into, wait: true });
  location.hash = "#/backups/";
}

// Name the computers that a running restore waits for.
export const waitLines = ({ key, waiting_for }) => [
  h("p", {}, `Waiting for ${waiting_for.join(", ")} to come online. The restore then continues by itself. You may close this page.`),
  button("Stop waiting", () => call("POST", "/restorations/stop", { key }).catch(notifyProblem), { look: "plain" }),
];

export function jobLines(job) {
  if (job.waiting_for.length) return waitLines(job);
  const { state, progress, problem, notes, key, readable } = job;
  const offer = readable && [
    h("p", {}, `The backup of ${dayAndTime(readable.created)} can be read in full.`),
    button("Restore that backup", () => openRestore(key, { snapshot: readable }).catch(notifyProblem)),
  ];
  const line = {
    waiting: () => h("p", {}, "Waiting …"),
    running: () => h("p", {}, `${progress?.size ? `${size(progress.size)} so far` : "Comparing the files"}. You may close this page.`),
    done: () => h("p", { class: "good" }, progress.files ? `Restored ${count(progress.files, "file")} to ${progress.folder}.` : `${progress.folder} already matches the backup.`),
    failed: () => h("p", { class: "bad" }, problem),
  }[state]();
  return [line, progress?.made && h("p", { class: "note" }, `From the backup of ${dayAndTime(progress.made)}.`), ...notes.map((note) => h("p", { class: "note" }, note)), ...offer ?? []];
}
