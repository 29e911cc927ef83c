// Find the stored folders that are backups. They follow a folder on a disk, whatever is done to them in the web UI.

import { call, recentStatus } from "./api.js";
import { ask } from "./dom.js";

const ORIGINS_MS = 60000;

let recent = { asked: -Infinity };
addEventListener("capsa:changed", () => { recent = { asked: -Infinity }; });

// Return whether this browser may write to the node's disks, and if so, the backups that the snapshots tell of.
async function askOrigins() {
  const { local } = await call("GET", "/to-do");
  return { local, origins: local ? (await call("GET", "/local/backups/origins")).origins : [] };
}

// Return a function that gives the backup which a key is or lies in, also one without a schedule; else undefined. The
// backup was made `here` or on another computer, and this browser can restore it to the disk only if it is `local`.
export async function findBackups() {
  if (performance.now() > recent.asked + ORIGINS_MS) { // the answer needs all snapshots to be read
    recent = { asked: performance.now(), answer: askOrigins() };
    recent.answer.catch(() => { recent = { asked: -Infinity }; });
  }
  const [{ kept, backups }, { local, origins }] = await Promise.all([recentStatus(), recent.answer]);
  const all = [...kept.map(({ key }) => ({ key, here: true })), ...origins, ...backups].map(({ key, here = false }) => ({ key, here, local }));
  return (key) => all.find((one) => `${key}/`.startsWith(`${one.key}/`));
}

// Return the backup that one of these keys lies in, if any, and `where` its folder is.
export async function backupAround(keys) {
  const { kept, backups } = await recentStatus();
  const found = [...kept, ...backups.filter(({ state }) => state === "elsewhere")].find((one) => keys.some((key) => key.startsWith(`${one.key}/`)));
  return found && { key: found.key, here: !found.computer, where: found.computer ? `“${found.computer}”` : "this computer" };
}

// Say that a file of a backup was restored in capsa alone, and how to get it onto the disk.
export const notOnDisk = ({ key }) => `The folder on the disk was not changed. To restore it there, run “capsa web” on the computer that backs up ${key}, and choose ${key} under Earlier days.`;

// Ask before entries of a backup are changed by a `verb`. The promise gives null if they are of none.
export async function askInBackup(entries, verb) {
  const backup = await backupAround(entries.map(({ key }) => key));
  return backup ? ask(`${verb} in a backup?`, `The next backup stores again what is in the folder ${backup.key} on ${backup.where}, and an album of it shows that, too. For a change that lasts, make it in that folder.`, `${verb} here anyway`, { danger: true }) : null;
}
