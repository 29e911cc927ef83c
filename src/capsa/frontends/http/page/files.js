// One's own files, and what can be done with them.

import { publish } from "./albums.js";
import { call } from "./api.js";
import { backupAround } from "./backed_up_folders.js";
import { h } from "./dom.js";
import { download } from "./downloads.js";
import { hashOf } from "./file_row.js";
import { viewOf } from "./folder_view.js";
import { icon as draw } from "./icons.js";
import { move as moveEntries, rename } from "./move_files.js";
import { openShare } from "./share_dialog.js";

export const title = "Files";
export const icon = "files";

export const { show, move, folder } = viewOf({
  title, hashOf, own: true, search: "/search", searchLabel: "Search all files", notes,
  actions: (entries, remove) => [
    ["Download", "download", () => download(entries)],
    entries.length === 1 && entries[0].folder && ["Publish", "people", () => publish(entries[0])],
    ["Share", "share", () => openShare(entries)],
    ["Move", "move", () => moveEntries(entries)],
    entries.length === 1 && ["Rename", "pen", () => rename(entries[0])],
    ["Remove", "trash", () => remove(entries)],
  ],
});

// Say if a folder is a backup, or if others see it.
async function notes(prefix) {
  const [backup, { albums }] = await Promise.all([backupAround([prefix]), call("GET", "/albums")]);
  const album = albums.find(({ own, key }) => own && prefix.startsWith(`${key}/`));
  return [
    backup && h("p", {}, draw("shield"), h("span", {}, "A ", h("a", { href: "#/backups/" }, "backup"), ` of a folder on ${backup.where}. Change the files there, and the backup follows.`)),
    album && h("p", {}, draw("people"), h("span", {}, "All members see this, in the album ", h("a", { href: "#/shared/" }, album.name), ".")),
  ].filter(Boolean);
}
