// What was removed and can still be taken back. A folder is one row, which opens.

import { call } from "./api.js";
import { backupAround } from "./backedup.js";
import { button, empty, h, notify, notifyProblem } from "./dom.js";
import { bare } from "./entries.js";
import { icon as draw } from "./icons.js";
import { pastHash } from "./filerow.js";
import { takeBack } from "./removing.js";
import { ago, count, size, span } from "./words.js";

const HOUR_MS = 3600000;

export const title = "Removed";
export const icon = "trash";

export async function show(folder, main, after = "") {
  const told = h("p", { class: "told" }, "Looking …");
  const crumbs = folder !== "" && h("nav", { class: "crumbs", "aria-label": "Folders" }, h("a", { href: "#/removed/" }, title));
  main.replaceChildren(h("div", { class: "title" }, h("div", {}, crumbs, h("h1", {}, bare(folder) || title), told)));
  const { rows, next } = await call("GET", `/bin?${new URLSearchParams({ folder, after })}`);
  told.textContent = rows.length ? "What is here is gone for good after about 30 days." : "";
  if (!rows.length) {
    main.append(empty("trash", "Nothing was removed", "What you remove stays here for about 30 days."));
    return;
  }

  async function back({ target }, key) {
    target.disabled = true;
    await takeBack(key).then((now) => tellBack(key, now)).catch(notifyProblem);
    await show(folder, main);
  }

  main.append(h("ul", { class: "binned sheet" }, rows.map((row) => {
    const name = bare(row.key.slice(folder.length));
    const isFolder = row.key.endsWith("/");
    const left = row.until && span(Math.ceil((Date.parse(row.until) - Date.now()) / HOUR_MS) * 3600);
    const facts = [isFolder && count(row.files, "file"), size(row.size), row.removed && `removed ${ago(row.removed)}`, left && `for ${left} more`, row.state === "partly" && "not all of it is left"];
    return h("li", {}, draw(isFolder ? "folder" : "file"),
      h("div", {}, isFolder && row.files ? h("a", { class: "name", href: `#/removed/${encodeURIComponent(row.key)}` }, name) : h("span", { class: "name" }, name),
        h("span", { class: "quiet" }, facts.filter(Boolean).join(" · "))),
      row.state === "gone" ? h("span", { class: "quiet" }, "gone") : button("Take back", (event) => back(event, row.key), { "aria-label": `Take back ${name}` }));
  })));
  if (next) main.append(h("p", { class: "actions" }, button("Show more", () => show(folder, main, next).catch(notifyProblem))));
}

async function tellBack(key, now) {
  const back = now === bare(key) ? `${now} is back.` : `${bare(key)} is back as ${now}, since its name is in use.`;
  const backup = await backupAround([key]);
  if (!backup) return notify(back);
  return notify(`${back} That is under Files only, until the next backup. To have it on the disk again, restore it from an earlier day.`,
    { label: "Earlier days", action: () => { location.hash = pastHash(`${backup.key}/`); } });
}
