// Stored folders that are backups: they follow a folder on a disk, whatever is done to them on the page.

import { recentStatus } from "./api.js";
import { ask } from "./dom.js";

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
