// One's own files, and what can be done with them.

import { call, recentStatus } from "./api.js";
import { h } from "./dom.js";
import { download } from "./downloads.js";
import { bare } from "./entries.js";
import { hashOf } from "./filerow.js";
import { viewOf } from "./folder.js";
import { icon as draw } from "./icons.js";
import { move as moveEntries, rename } from "./moves.js";
import { publish } from "./shared.js";
import { openShare } from "./sharing.js";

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
  const [{ kept, backups }, { albums }] = await Promise.all([recentStatus(), call("GET", "/albums")]);
  const around = (some) => some.find(({ key }) => prefix.startsWith(`${bare(key)}/`));
  const backup = around([...kept, ...backups.filter(({ state }) => state === "elsewhere")]);
  const album = around(albums.filter(({ own }) => own));
  return [
    backup && h("p", {}, draw("shield"), h("span", {}, "A ", h("a", { href: "#/backups/" }, "backup"), ` of a folder on ${backup.computer ? `“${backup.computer}”` : "this computer"}. What you change here does not reach that folder.`)),
    album && h("p", {}, draw("people"), h("span", {}, "All members see this, in the album ", h("a", { href: "#/shared/" }, album.name), ".")),
  ].filter(Boolean);
}
