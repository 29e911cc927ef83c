// A folder as it was on an earlier day, by the snapshots that show it.

import { call, fileUrl } from "./api.js";
import { backupAround, findBackups, notOnDisk } from "./backed_up_folders.js";
import { ask, button, empty, h, notify, notifyProblem } from "./dom.js";
import { download } from "./downloads.js";
import { folderPart, hashOf, pastHash } from "./file_row.js";
import { openViewer } from "./file_viewer.js";
import { openChanges } from "./folder_changes.js";
import { bare, Entries, entryOf, folderOf, pause } from "./folder_entries.js";
import { count, dayInFull } from "./format.js";
import { icon as picture } from "./icons.js";
import { openRestore } from "./restore.js";
import { makePastRow } from "./snapshot_row.js";
import { hasThumb } from "./thumbnails.js";
import { TimeLine } from "./timeline.js";
import { Rows } from "./virtual_list.js";

export const title = "Earlier days";
export const part = "files";

const FIRST = 100;

const shows = ({ prefix, unreadable }, folder) => !unreadable && (!prefix || folder.startsWith(`${prefix}/`));

export async function show(place, main) {
  const at = place.slice(0, Math.max(0, place.indexOf("/")));
  const folder = folderPart(place.slice(at.length + 1));
  const { snapshots } = await call("GET", "/snapshots");
  const days = snapshots.filter((one) => shows(one, folder));
  if (!days.length) {
    main.replaceChildren(none(folder, snapshots));
    return undefined;
  }
  const past = new Past(folder, days, main);
  const wanted = snapshots.find(({ id }) => id === at); // it may not show the folder above the one that it is of
  // Imported snapshots are listed first, so an older one may follow the wanted one.
  if (days.includes(wanted)) past.go(days.indexOf(wanted));
  else past.go(Math.max(0, wanted ? days.findLastIndex((one) => one.created < wanted.created) : days.length - 1));
  return () => past.end();
}

// Make a snapshot of a folder, and show it.
export async function makeSnapshot(folder) {
  const end = notify("Making a snapshot …", { seconds: 3600 });
  try {
    const made = await call("POST", "/snapshots", { prefix: folder.slice(0, -1) });
    notify(`${count(made.files, "file")} can be seen as they are now, for as long as you keep this snapshot.`);
    const hash = pastHash(folder, made.id);
    if (location.hash === hash) dispatchEvent(new Event("hashchange"));
    else location.hash = hash;
  } catch (problem) {
    notifyProblem(problem);
  } finally {
    end();
  }
}

// What stands where no snapshot shows a folder: the folders that have some.
function none(folder, snapshots) {
  const others = [...new Set(snapshots.map(({ prefix }) => prefix))].filter((prefix) => `${prefix}/`.startsWith(folder)).sort();
  const heading = h("h1", {}, folder.split("/").at(-2) ?? "Files");
  if (others.length) {
    const links = others.map((prefix) => h("a", { class: "button", href: pastHash(`${prefix}/`) }, picture("folder"), prefix));
    return h("div", {}, heading, empty("clock", "Choose a folder", "You can see and restore these folders as they were on earlier days.", ...links),
      h("p", { class: "others" }, button("Make a snapshot now", () => makeSnapshot(folder), { look: "plain" })));
  }
  return h("div", {}, heading, empty("clock", "No earlier days yet",
    "A snapshot lets you see and restore everything as it is now, whatever you change or remove later.",
    button("Make a snapshot now", () => makeSnapshot(folder), { look: "primary" }), h("a", { class: "button", href: hashOf(folder) }, "Back to today")));
}

class Past {
  constructor(folder, days, main) {
    Object.assign(this, { folder, days, entries: new Entries(), loading: new AbortController() });
    const parts = folder.split("/").slice(0, -1);
    this.name = parts.at(-1) ?? "Files";
    this.crumbs = h("nav", { class: "crumbs", "aria-label": "Folders" });
    this.told = h("p", { class: "told", role: "status" });
    this.line = new TimeLine(days, (index) => this.go(index));
    this.body = h("div", {});
    this.rows = new Rows({
      label: "Files as they were",
      head: ["Name", "Changed", "Size", "Restore"].map((label, index) => h("div", { role: "columnheader", class: ["name", "time", "size", "more"][index] }, h("span", { class: index === 3 ? "heard" : "sort" }, label))),
      make: makePastRow,
      fill: (row, index) => row.fill(this.entries.all[index], this.listedAt),
      click: (event, index) => this.click(event, this.entries.all[index]),
      act: (name, index) => this.act(name, this.entries.all[index]),
    });
    this.rows.element.classList.add("then");
    main.replaceChildren(
      h("section", { class: "days sheet", "aria-label": "Earlier days" }, this.line.element,
        h("div", { class: "actions" },
          h("a", { class: "button primary", href: hashOf(folder) }, "Back to today"),
          button("What changed", () => openChanges(this.folder, this.days, this.index)),
          button("Make a snapshot now", () => makeSnapshot(folder), { look: "plain" }))),
      h("div", { class: "title" }, h("div", {}, parts.length > 0 && this.crumbs, h("h1", {}, this.name), this.told),
        h("div", { class: "actions" }, button("Download", () => download([folderOf(folder)], { at: this.at }).catch(notifyProblem), { picture: "download" }),
          button(folder ? "Restore this folder" : "Restore everything", () => this.bringBack(folder, this.name), { picture: "again" }))),
      this.body);
  }

  get at() {
    return this.days[this.index].id;
  }

  end() {
    this.loading.abort();
    this.rows.end();
    this.close?.();
  }

  // Show another day.
  go(index) {
    this.index = index;
    this.line.show(index);
    history.replaceState(null, "", pastHash(this.folder, this.at));
    const parts = this.folder.split("/").slice(0, -2);
    this.crumbs.replaceChildren(h("a", { href: pastHash("", this.at) }, "Files"), ...parts.flatMap((name, place) => [picture("next"), h("a", { href: pastHash(`${parts.slice(0, place + 1).join("/")}/`, this.at) }, name)]));
    this.load().catch(notifyProblem);
  }

  async load() {
    this.loading.abort();
    const { signal } = (this.loading = new AbortController());
    this.body.classList.add("stale");
    const entries = new Entries();
    for (let after = ""; after !== null;) {
      const query = new URLSearchParams({ prefix: this.folder, delimiter: "/", after, at: this.at, limit: after ? 1000 : FIRST });
      let listing;
      try {
        listing = await call("GET", `/files?${query}`, undefined, { signal });
      } catch (problem) {
        if (problem.name === "AbortError") return;
        throw problem;
      }
      entries.add([...listing.folders.map(folderOf), ...listing.files.map(entryOf)]);
      this.entries = entries;
      this.listedAt = query.get("at");
      if (!after) this.rows.element.classList.toggle("photos", 2 * entries.all.filter(hasThumb).length > entries.all.length);
      after = listing.next;
      this.draw(after === null);
      await pause();
    }
  }

  draw(whole) {
    const { all } = this.entries;
    const folders = all.filter((entry) => entry.folder).length;
    const counts = [folders && count(folders, "folder"), all.length - folders && count(all.length - folders, "file")].filter(Boolean).join(", ");
    this.told.textContent = whole ? counts : `${counts} …`;
    this.body.classList.remove("stale");
    if (!all.length) {
      this.rows.clear();
      this.body.replaceChildren(empty("folder", "This folder was empty, or did not exist"));
      return;
    }
    if (!this.rows.element.isConnected) this.body.replaceChildren(this.rows.element);
    this.rows.update(all.length);
  }

  click(event, entry) {
    if (event.type !== "click" || entry.folder || event.ctrlKey || event.metaKey || event.shiftKey || event.target.closest(".download")) return;
    event.preventDefault();
    this.view(entry);
  }

  act(name, entry) {
    if (name === "up" && this.folder) location.hash = pastHash(folderPart(this.folder.slice(0, -1)), this.at);
    else if (name === "open" && entry.folder) location.hash = pastHash(entry.key, this.at);
    else if (name === "open") this.view(entry);
    else if (name === "back") this.bringBack(entry.key, entry.name);
  }

  // Show a file as it was.
  view(entry) {
    const then = `As it was on ${dayInFull(this.days[this.index].created)}`;
    const viewer = openViewer({ close: () => this.close() });
    this.close = () => {
      viewer.end();
      this.close = null;
      this.rows.go(this.entries.indexOf(entry.key));
    };
    viewer.show({ ...entry, at: this.at, about: then, tools: [button("Restore", () => this.bringBack(entry.key, entry.name), { picture: "again" })] }, `${fileUrl(entry.key)}?${new URLSearchParams({ at: this.at })}`);
  }

  // Have today what was there then; what came later stays. A backup follows its folder, so that is restored instead.
  async bringBack(key, name) {
    const [{ kept }, backupOf] = await Promise.all([call("GET", "/status"), findBackups()]);
    const origin = backupOf(key);
    if (origin?.local && origin.here) return openRestore(bare(key), { home: true, snapshot: this.days[this.index] }).catch(notifyProblem);
    const folder = !key || key.endsWith("/");
    const when = dayInFull(this.days[this.index].created);
    if (folder && !(await ask(`Restore ${key ? name : "everything"}?`, `All files in it will be as they were on ${when}. What you added later stays, and so do today's versions.`, "Restore"))) return;
    const end = notify(`Restoring ${key ? name : "everything"} …`, { seconds: 3600 });
    try {
      const { files } = await call("POST", "/snapshots/restore", { key: folder ? key.slice(0, -1) : key, at: this.at });
      const text = !files.length ? `${key ? name : "Everything"} is the same today.` : folder ? `${count(files.length, "file")}${key ? ` of ${name}` : ""} ${files.length === 1 ? "is as it was" : "are as they were"} on ${when}.` : `${name} is as it was on ${when}.`;
      const backup = await backupAround([key]) ?? kept.find((one) => folder && one.key.startsWith(key));
      notify(backup ? `${text} ${notOnDisk(backup)}` : text, { label: "Show", action: () => { location.hash = hashOf(folder ? key : folderPart(key)); } });
    } catch (problem) {
      notifyProblem(problem);
    } finally {
      end();
    }
  }
}
