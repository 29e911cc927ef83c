// The bin: removed files that can still be restored. A folder is one row, which can be opened.

import { call } from "./api.js";
import { backupAround, notOnDisk } from "./backed_up_folders.js";
import { button, empty, h, notify, notifyProblem } from "./dom.js";
import { bare } from "./folder_entries.js";
import { ago, count, list, size, span } from "./format.js";
import { icon as draw } from "./icons.js";
import { restoreRemoved } from "./remove_files.js";

const HOUR_MS = 3600000;
const KEPT = "Removed files stay here for about 30 days, unless the setting bin_days says otherwise. A file that is in a snapshot stays for as long as that snapshot: see Earlier days.";
const STILL_BACKED_UP = "Did you delete a file from a backed-up folder? It stays under Files until the next backup, and under Earlier days after that. Find it there, and choose Restore.";

export const title = "Removed";
export const icon = "trash";

export async function show(folder, main, after = "") {
  const told = h("p", { class: "told" }, "Looking …");
  const crumbs = folder !== "" && h("nav", { class: "crumbs", "aria-label": "Folders" }, h("a", { href: "#/removed/" }, title));
  main.replaceChildren(h("div", { class: "title" }, h("div", {}, crumbs, h("h1", {}, bare(folder) || title), told)));
  const { rows, next, silent } = await call("GET", `/bin?${new URLSearchParams({ folder, after })}`);
  told.textContent = [KEPT, silent.length && `${list(silent)} did not answer, and may have more removed files.`].filter(Boolean).join(" ");
  if (!rows.length) {
    main.append(empty("trash", silent.length ? "No removed file was found" : "Nothing was removed", STILL_BACKED_UP,
      h("a", { class: "button primary", href: "#/files/" }, "Find a file to restore"), h("a", { class: "button", href: "#/past/" }, "Earlier days")));
    return;
  }

  async function back({ target }, key) {
    target.disabled = true;
    await restoreRemoved(key).then((done) => tellBack(key, done)).catch(notifyProblem);
    await show(folder, main);
  }

  main.append(h("ul", { class: "binned sheet" }, rows.map((row) => {
    const name = bare(row.key.slice(folder.length));
    const isFolder = row.key.endsWith("/");
    const left = row.until && span(Math.ceil((Date.parse(row.until) - Date.now()) / HOUR_MS) * 3600);
    const facts = [isFolder && count(row.files, "file"), size(row.size), row.removed && `removed ${ago(row.removed)}`, left && `for at least ${left} more`, row.state === "partly" && "partly deleted", row.state === "unknown" && "could not be checked"];
    return h("li", {}, draw(isFolder ? "folder" : "file"),
      h("div", {}, isFolder && row.files ? h("a", { class: "name", href: `#/removed/${encodeURIComponent(row.key)}` }, name) : h("span", { class: "name" }, name),
        h("span", { class: "quiet" }, facts.filter(Boolean).join(" · "))),
      row.state === "gone" ? h("span", { class: "quiet" }, "gone") : button("Restore", (event) => back(event, row.key), { "aria-label": `Restore ${name}` }));
  })));
  if (next) main.append(h("p", { class: "actions" }, button("Show more", () => show(folder, main, next).catch(notifyProblem))));
}

async function tellBack(key, { key: now, path }) {
  const back = now === bare(key) ? `${now} is back.` : `${bare(key)} is back as ${now}, since its name is in use.`;
  if (path) return notify(`${back} It is on the disk at ${path}.`, { seconds: 20 });
  const [backup, { local }] = await Promise.all([backupAround([key]), call("GET", "/to-do")]);
  return notify(backup && !(local && backup.here) ? `${back} ${notOnDisk(backup)}` : back, { seconds: 20 });
}
