// All that is known of a file: where its copies are, its versions, and what can be done with it.

import { call, fileUrl, keyPath, recentStatus } from "./api.js";
import { findBackups, notOnDisk } from "./backed_up_folders.js";
import { ask, button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { copiesOf, kindOf } from "./file_labels.js";
import { ago, dayAndTime, list, size } from "./format.js";
import { icon } from "./icons.js";
import { move, rename } from "./move_files.js";
import { restoreEntries } from "./restore.js";
import { openShare } from "./share_dialog.js";

// A target is not read for this dialog, so the line says when it was written, and not that it was checked.
function targetLine(name, target) {
  const facts = [target?.condition === "absent" && (target.kind === "folder" ? "not plugged in" : "out of reach"), target?.same_disk && "on this computer's own disk", target?.updated && `updated ${ago(target.updated)}`];
  return h("li", { class: target?.same_disk ? "off" : null }, icon("disk"), h("div", {}, h("span", {}, name), h("span", { class: "quiet" }, facts.filter(Boolean).join(", "))));
}

export function openDetails(entry, remove) {
  const { key } = entry;
  const facts = h("dl", { class: "facts" });
  const holders = h("ul", { class: "holders" }, h("li", { class: "quiet" }, "Checking the copies …"));
  const versions = h("ul", { class: "versions" });
  const act = (work) => async () => {
    try {
      await work();
    } catch (problem) {
      notifyProblem(problem);
    }
  };
  const dialog = openDialog(entry.name, facts,
    h("h3", {}, "Where it is"), holders, h("h3", {}, "Versions"), versions,
    h("footer", {},
      button("Remove", () => { dialog.close(); remove(); }, { look: "danger", picture: "trash" }),
      button("Rename", act(() => { dialog.close(); return rename(entry); })),
      button("Move", act(() => { dialog.close(); return move([entry]); })),
      button("Share", act(() => openShare([entry])), { picture: "share" }),
      h("a", { class: "button primary", href: `${fileUrl(key)}?download=true`, download: entry.name }, icon("download"), "Download")));
  dialog.classList.add("details");

  act(async () => {
    const backup = (await findBackups())(key);
    if (!backup) return;
    const restore = act(() => { dialog.close(); return restoreEntries([entry], [backup]); });
    facts.after(h("p", { class: "row" }, button("Restore …", restore, { picture: "again" }), h("span", { class: "note" }, "Get this file back from its backup.")));
  })();

  const show = act(async () => {
    const path = keyPath(key);
    const [file, { versions: all }] = await Promise.all([call("GET", `/info/${path}`), call("GET", `/versions/${path}`)]);
    const copies = copiesOf(file);
    const fact = (name, value, look) => [h("dt", {}, name), h("dd", { class: look || null }, value)];
    facts.replaceChildren(...[
      fact("Kind", `${kindOf(file.media_type)}, ${size(file.size)}`),
      fact("Changed", dayAndTime(file.mtime)),
      key.includes("/") && fact("Folder", key.slice(0, key.lastIndexOf("/"))),
      fact("Copies", copies.text, copies.look),
      file.retain_until && fact("Kept until", `${dayAndTime(file.retain_until)}. It cannot be removed before.`),
    ].filter(Boolean).flat());
    versions.replaceChildren(...all.map((one) => h("li", {}, h("div", {}, h("span", {}, one.current ? "Newest" : `Version ${one.number}`), h("span", { class: "quiet" }, `${dayAndTime(one.file.mtime)} · ${size(one.file.size)}`)),
      h("a", { class: "button bare", href: `${fileUrl(key)}?${new URLSearchParams({ version: one.id, download: true })}`, download: entry.name, title: "Download", "aria-label": `Download version ${one.number}` }, icon("download")),
      !one.current && button("Restore", act(async () => {
        const backup = (await findBackups())(key);
        const toDisk = backup?.local && backup.here;
        if (toDisk && !await ask(`Restore version ${one.number}?`, "It replaces the file on the disk. If you have changed that file, capsa first saves its current version under Files, in “before-restore”.", "Restore")) return;
        const stored = await call("POST", "/copies", { source: key, version: one.id, to: key });
        if (toDisk) {
          await call("POST", "/local/backups/restore", { key, at: "now", into: null, wait: true });
          dialog.close();
          location.hash = "#/backups/";
          return;
        }
        notify(`Version ${one.number} is the newest again.${backup ? ` ${notOnDisk(backup)}` : ""}`);
        dispatchEvent(new CustomEvent("stored", { detail: [{ ...one.file, ...stored }] }));
        await show();
      })))));
  });
  show();

  act(async () => {
    const [found, { targets }] = await Promise.all([call("GET", `/holders/${keyPath(key)}`), recentStatus()]);
    holders.replaceChildren(...found.holders.filter((one) => !(one.here && found.only_on_targets)).map((one) => {
      const where = one.here ? "This computer" : one.name;
      const part = one.blocks !== null && one.blocks < found.blocks ? `has ${Math.floor((100 * one.blocks) / found.blocks)} %` : "";
      const fresh = one.blocks === null ? `offline; had a copy ${one.known ? ago(one.known) : "before"}` : "checked just now";
      return h("li", { class: one.blocks === null ? "off" : null }, icon(one.blocks === null ? "clock" : "check"),
        h("div", {}, h("span", {}, where, one.zone && h("span", { class: "quiet" }, ` (${one.zone})`)), h("span", { class: "quiet" }, [part, fresh].filter(Boolean).join(", "))));
    }));
    holders.append(...found.targets.map((name) => targetLine(name, targets.find((one) => one.name === name))));
    if (found.unchecked.length) holders.append(h("li", { class: "quiet" }, `${list(found.unchecked)} did not answer, so not all copies could be checked.`));
  })();
}
