// All that is known of a file: where its copies are, its versions, and what can be done with it.

import { call, fileUrl, keyPath } from "./api.js";
import { backupAround, notOnDisk } from "./backedup.js";
import { ask, button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { copiesOf, kindOf } from "./filewords.js";
import { icon } from "./icons.js";
import { move, rename } from "./moves.js";
import { openShare } from "./sharing.js";
import { ago, dayAndTime, list, size } from "./words.js";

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
        const [backup, { local }] = await Promise.all([backupAround([key]), call("GET", "/to-do")]);
        const toDisk = local && backup?.here;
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
    const found = await call("GET", `/holders/${keyPath(key)}`);
    holders.replaceChildren(...found.holders.map((one) => {
      const where = one.here ? "This computer" : one.name;
      const part = one.blocks !== null && one.blocks < found.blocks ? `has ${Math.floor((100 * one.blocks) / found.blocks)} %` : "";
      const fresh = one.blocks === null ? `offline; had a copy ${one.known ? ago(one.known) : "before"}` : "checked just now";
      return h("li", { class: one.blocks === null ? "off" : null }, icon(one.blocks === null ? "clock" : "check"),
        h("div", {}, h("span", {}, where, one.zone && h("span", { class: "quiet" }, ` (${one.zone})`)), h("span", { class: "quiet" }, [part, fresh].filter(Boolean).join(", "))));
    }));
    if (found.unchecked.length) holders.append(h("li", { class: "quiet" }, `${list(found.unchecked)} did not answer, so not all copies could be checked.`));
  })();
}
