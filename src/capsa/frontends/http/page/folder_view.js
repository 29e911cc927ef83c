// One folder at a time, or what a search finds: of one's own files, or of the others' albums.

import { call, keyPath } from "./api.js";
import { askInBackup, backupAround, findBackups } from "./backed_up_folders.js";
import { ask, askText, button, empty, h, iconButton, notifyProblem, openDialog } from "./dom.js";
import { download } from "./downloads.js";
import { chooseFiles, chooseFolder } from "./dropped_files.js";
import { follow } from "./events.js";
import { openDetails } from "./file_details.js";
import { folderPart, makeFileRow, pastHash } from "./file_row.js";
import { openViewer } from "./file_viewer.js";
import { Entries, entryOf, folderOf, nameOf, parentOf, pause } from "./folder_entries.js";
import { count } from "./format.js";
import { icon as picture } from "./icons.js";
import { allowDragging } from "./move_files.js";
import { looksShared, openShared } from "./received_shares.js";
import { removeEntries } from "./remove_files.js";
import { restoreEntries } from "./restore.js";
import { Picked } from "./selection.js";
import { thumbsShown } from "./thumbnails.js";
import { Rows } from "./virtual_list.js";

const COLUMNS = [["name", "Name"], ["copies", "Copies"], ["time", "Changed"], ["size", "Size"]];
const FRESH_MS = 5000;
const FRESH_MAX = 10;
const TYPING_MS = 150;
const CHANGED_MS = 500;
const FOUND_MAX = 1000;
const FIRST = 100; // more than a screen shows: a page of the usual 1,000 would let people wait
const chosen = { order: "name", down: false, tiles: null }; // for as long as the page is open

// Return `show` and `move` of a view, and `folder()`, which says which one is shown. Its `shelf` has a `title`,
// `hashOf(key)`, a path to `search` at, and `actions(entries, remove)`: a label, an icon and a function for each. It may
// have `notes(prefix)` on a folder, and a `front()` in place of the outermost. Only one's `own` files can be changed.
export function viewOf(shelf) {
  let here = null;

  async function show(place, main) {
    const shown = (here = new Folder(shelf, folderPart(place), main));
    const end = () => {
      shown.end();
      if (here === shown) here = null;
    };
    await shown.load().catch((problem) => { end(); throw problem; });
    if (shelf.own) shown.learnBackups();
    shown.annotate();
    if (here === shown && place !== shown.prefix) shown.view(place).catch(notifyProblem);
    return end;
  }

  // Go to another place of what is shown already; false if it must be shown anew.
  function move(place) {
    const isShown = place === here?.prefix || (!place.endsWith("/") && here?.entries.keys.has(place));
    if (!isShown) return false;
    if (place !== here.prefix) {
      here.came ||= !here.viewer;
      here.view(place).catch(notifyProblem);
    }
    else if (here.viewer) here.leave();
    else here.search("");
    return true;
  }

  return { show, move, folder: () => here?.prefix ?? "" };
}

class Folder {
  constructor(shelf, prefix, main) {
    this.shelf = shelf;
    this.prefix = prefix;
    this.text = "";
    this.backupOf = () => undefined;
    this.takesUploads = !prefix; // a folder may be a scheduled backup, which `learnBackups` finds out
    this.entries = new Entries(chosen.order, chosen.down);
    this.loading = new AbortController();
    const parts = prefix.split("/").slice(0, -1);
    const crumbs = parts.map((name, index) => [name.slice(shelf.own || index ? 0 : 1), `${parts.slice(0, index + 1).join("/")}/`]);
    const here = crumbs.pop();
    this.field = h("input", { type: "search", "aria-label": shelf.searchLabel, placeholder: shelf.searchLabel, title: "Press / to search", enterkeyhint: "search", oninput: () => this.type(), onkeydown: (event) => this.steer(event) });
    this.name = here ? here[0] : shelf.title;
    this.heading = h("h1", {}, this.name);
    this.crumbs = here && h("nav", { class: "crumbs", "aria-label": "Folders" }, h("a", { href: shelf.hashOf(""), "data-folder": "" }, shelf.title), crumbs.map(([name, key]) => [picture("next"), h("a", { href: shelf.hashOf(key), "data-folder": key }, name)]).flat());
    this.told = h("p", { class: "told", role: "status" });
    this.notes = h("div", { class: "notes" });
    this.body = h("div", {});
    this.heads = COLUMNS.map(([order, label]) => h("div", { role: "columnheader", class: order }, h("button", { type: "button", class: "sort", onclick: () => this.sort(order) }, label)));
    this.tiling = iconButton("picture", "Show as pictures", () => { chosen.tiles = !this.tiles; this.draw(); });
    this.earlier = h("a", { href: pastHash(prefix) }, "Earlier days");
    this.making = button("New folder", () => this.makeFolder(), { picture: "plus" });
    this.adding = [button("Add folder", () => chooseFolder(this.prefix), { picture: "folder", class: "wide" }), button("Add files", () => chooseFiles(this.prefix), { picture: "upload", look: "primary" })];
    const itself = folderOf(prefix);
    this.restoring = button("Restore this folder", () => this.restorer([itself])(), { picture: "again", look: "primary", hidden: true });
    for (const one of [this.making, ...this.adding]) one.hidden = true;
    this.tools = !shelf.own ? this.buttons([itself])
      : [iconButton("download", prefix ? "Download this folder" : "Download everything", () => download([itself]).catch(notifyProblem)), ...(prefix ? [iconButton("more", "Actions for this folder", () => this.openMenu(itself))] : [])];
    this.picked = new Picked({ all: () => this.entries.all, changed: () => this.rows.refill(), buttons: (entries) => this.buttons(entries) });
    this.rows = new Rows({ label: "Files", head: [...this.heads, h("div", { role: "columnheader", class: "more" }, h("span", { class: "heard" }, "Details"))], make: makeFileRow, fill: (row, index) => row.fill(this.entries.all[index], { found: Boolean(this.text), picked: this.picked.keys.has(this.entries.all[index].key), tiles: this.tiles, shelf, isBackedUp: Boolean(this.backupOf(this.entries.all[index].key)) }), click: (event, index) => this.picked.take(event, index), act: (name, index) => this.act(name, this.entries.all[index]) });
    main.append(
      h("div", { class: "search" }, picture("search"), this.field),
      h("div", { class: "title" },
        h("div", {},
          this.crumbs, this.heading, h("div", { class: "under" }, this.told, shelf.own && this.earlier)),
        h("div", { class: "actions" }, this.tiling, this.tools, shelf.own && [this.restoring, this.making, ...this.adding])),
      this.notes, this.body, this.picked.bar);
    this.hear = (event) => this.take(event.detail);
    this.slash = (event) => {
      if (event.key !== "/" || event.target.matches("input, textarea") || document.querySelector("dialog[open]")) return;
      event.preventDefault();
      this.field.focus();
    };
    this.moved = ({ detail }) => {
      const itself = detail.find(([from]) => `${from}/` === prefix);
      if (this.viewer) this.close();
      if (itself) location.replace(shelf.hashOf(`${itself[1]}/`));
      else this.load().catch(notifyProblem);
    };
    this.published = () => { this.annotate(); this.freshen(); };
    if (shelf.own) allowDragging(main, (index) => this.withPicked(this.entries.all[index]));
    addEventListener("stored", this.hear);
    addEventListener("moved", this.moved);
    addEventListener("published", this.published);
    addEventListener("keydown", this.slash);
    this.timer = setInterval(() => this.freshen(), FRESH_MS);
    this.unfollow = follow("/events", ["files"], () => {
      clearTimeout(this.changed);
      this.changed = setTimeout(() => this.compare(), CHANGED_MS);
    });
  }

  end() {
    this.loading.abort();
    this.viewer?.end();
    this.rows.end();
    clearInterval(this.timer);
    clearTimeout(this.changed);
    this.unfollow();
    removeEventListener("stored", this.hear);
    removeEventListener("moved", this.moved);
    removeEventListener("published", this.published);
    removeEventListener("keydown", this.slash);
  }

  // Offer Restore in backups, and uploads only where they can work. The listing does not wait for these answers.
  async learnBackups() {
    this.takesUploads = !await backupAround([this.prefix]).catch(() => null); // if the node is away, an upload says so
    this.draw();
    this.backupOf = await findBackups().catch(() => this.backupOf);
    this.draw();
    this.picked.show();
    this.viewer?.showRestore();
  }

  // Return the function that restores some entries; null unless all of them are in backups.
  restorer(entries) {
    const backups = entries.map(({ key }) => this.backupOf(key));
    return backups.every(Boolean) ? () => restoreEntries(entries, backups).catch(notifyProblem) : null;
  }

  // Read what is listed, a page at a time. This waits for the first one; the others are added as they come.
  async load() {
    this.loading.abort();
    const { signal } = (this.loading = new AbortController());
    this.mark = null;
    if (this.atFront) return this.showFront();
    this.whole = false;
    this.told.textContent = "Looking …";
    this.body.classList.add("stale"); // what was shown before stays until there is something new
    const next = await this.page("", signal);
    if (next) this.rest(next, signal);
  }

  async rest(next, signal) {
    await thumbsShown();
    while (next) {
      await pause();
      next = await this.page(next, signal).catch(notifyProblem);
    }
  }

  // Add a page of the listing, and return where the next one begins.
  async page(after, signal) {
    const { text } = this;
    const query = text ? new URLSearchParams({ text, after }) : new URLSearchParams({ prefix: this.prefix, delimiter: "/", after });
    if (!after && !text) query.set("limit", FIRST);
    let listing;
    try {
      listing = await call("GET", `${text ? this.shelf.search : "/files"}?${query}`, undefined, { signal });
    } catch (problem) {
      if (problem.name === "AbortError") return null;
      throw problem;
    }
    if (!after) this.entries = new Entries(chosen.order, chosen.down);
    const active = after && this.rows.active > 0 ? this.entries.all[this.rows.active]?.key : null;
    this.entries.add([...listing.folders.map(folderOf), ...listing.files.map(entryOf)]);
    this.whole = !listing.next || Boolean(text && this.entries.all.length >= FOUND_MAX);
    if (!after) this.pictures = 2 * listing.files.filter(({ media_type: type }) => type.startsWith("image/")).length > this.entries.all.length;
    this.draw(active ? this.entries.indexOf(active) : 0);
    if (!after) this.picked.clear();
    return this.whole ? null : listing.next;
  }

  draw(active) {
    const { all } = this.entries;
    for (const [index, [order]] of COLUMNS.entries()) {
      this.heads[index].setAttribute("aria-sort", order === this.entries.order ? (this.entries.down ? "descending" : "ascending") : "none");
    }
    this.heading.textContent = this.text ? `“${this.text}”` : this.name;
    if (this.crumbs) this.crumbs.hidden = Boolean(this.text);
    this.rows.element.classList.toggle("found", Boolean(this.text));
    this.rows.element.classList.toggle("tiles", this.tiles);
    this.rows.element.classList.toggle("restorable", all.slice(0, FOUND_MAX).some(({ key }) => this.backupOf(key))); // folders come first
    this.tiling.setAttribute("aria-pressed", this.tiles);
    const none = !all.length && this.whole;
    if (none) this.rows.clear();
    this.tiling.hidden = none;
    for (const one of this.tools) one.hidden = Boolean(this.text) || (none && !this.prefix);
    this.notes.hidden = this.earlier.hidden = Boolean(this.text);
    this.making.hidden = Boolean(this.text) || !this.takesUploads;
    this.restoring.hidden = Boolean(this.text) || this.takesUploads || !this.backupOf(this.prefix);
    for (const one of this.adding) one.hidden = none || this.making.hidden; // an empty folder has them in its middle
    if (!none) {
      if (!this.rows.element.isConnected) this.body.replaceChildren(this.rows.element);
      this.rows.update(all.length, active);
    } else if (this.text) {
      this.body.replaceChildren(empty("search", "Nothing found", `No file or folder has “${this.text}” in its name.`));
    } else if (!this.shelf.own) {
      this.body.replaceChildren(empty("folder", "This folder is empty"));
    } else {
      this.showDropZone();
    }
    this.body.classList.toggle("stale", !all.length && !this.whole);
    this.tell();
  }

  // The element stays the same, because a browser loses a drop if the element under the pointer is replaced.
  showDropZone() {
    this.dropZone ??= empty("upload", this.prefix ? "This folder is empty" : "Nothing is stored yet", "Drop files or folders here. They are encrypted before they leave this computer.",
      button("Add files", () => chooseFiles(this.prefix), { look: "primary" }), button("Add a folder", () => chooseFolder(this.prefix)));
    for (const offer of this.dropZone.querySelectorAll("p")) offer.hidden = !this.takesUploads;
    if (!this.dropZone.isConnected) this.body.replaceChildren(this.dropZone);
  }

  tell() {
    const folders = this.entries.all.findIndex((entry) => !entry.folder);
    const number = folders < 0 ? this.entries.all.length : folders;
    const files = this.entries.all.length - number;
    const counts = [number && count(number, "folder"), files && count(files, "file")].filter(Boolean).join(", ");
    const text = !this.whole ? `${counts || "Looking"} …` : this.text && this.entries.all.length >= FOUND_MAX ? `The first ${counts}` : counts;
    if (this.told.textContent !== text) this.told.textContent = text;
  }

  act(name, entry) {
    if (!entry && name !== "up") return;
    if (name === "open") location.hash = this.shelf.hashOf(entry.key);
    else if (name === "up") location.hash = this.shelf.hashOf(parentOf(this.prefix));
    else if (name === "details" && !entry.folder && this.shelf.own) openDetails(entry, () => this.remove([entry]));
    else if (name === "details") this.openMenu(entry);
    else if (name === "restore") this.restorer([entry])();
    else if (name === "all") this.picked.takeAll();
    else if (name === "pick") this.picked.toggle(this.entries.indexOf(entry.key));
    else if (name === "reach") this.picked.reach(this.entries.indexOf(entry.key));
    else if (name === "remove" && this.shelf.own) this.remove(this.withPicked(entry));
  }

  withPicked(entry) {
    return this.picked.keys.has(entry.key) ? this.picked.entries : [entry];
  }

  // Return a button for each thing that can be done with some entries; `first()` is called before it.
  buttons(entries, first = () => {}) {
    const restore = this.restorer(entries);
    return [restore && ["Restore", "again", restore], ...this.shelf.actions(entries, (some) => this.remove(some))].filter(Boolean).map(([label, picture, work]) =>
      button(label, () => { first(); work().catch(notifyProblem); }, { picture }));
  }

  openMenu(entry) {
    const dialog = openDialog(entry.name, h("ul", { class: "menu" }, this.buttons([entry], () => dialog.close()).map((one) => h("li", {}, one))));
  }

  async remove(entries) {
    const agreed = await askInBackup(entries, "Remove").catch(() => null); // if the node is away, the removal says so
    if (agreed === false) return;
    if (!agreed && entries.some((entry) => entry.folder && !entry.empty) && !(await ask(`Remove ${nameOf(entries)}?`, "Folders are removed with all that is in them. For about 30 days, unless the setting bin_days says otherwise, you can restore them under Removed.", "Remove", { danger: true }))) return;
    const gone = (keys) => {
      if (keys.includes(this.prefix)) return this.act("up");
      this.entries.remove(keys);
      this.draw();
      this.picked.clear();
    };
    await removeEntries(entries, gone, () => dispatchEvent(new CustomEvent("moved", { detail: [] }))).catch(notifyProblem);
  }

  annotate() {
    if (this.prefix) this.shelf.notes?.(this.prefix).then((notes) => this.notes.replaceChildren(...notes), () => {});
  }

  get atFront() {
    return Boolean(this.shelf.front) && !this.prefix && !this.text;
  }

  async showFront() {
    const { mark, draw } = await this.shelf.front();
    if (!this.atFront || mark === this.mark) return;
    Object.assign(this, { mark, whole: true, entries: new Entries() });
    this.draw();
    this.picked.clear();
    this.body.replaceChildren(...draw());
  }

  // Whether to show tiles: as the person chose, else where most files are pictures.
  get tiles() {
    return chosen.tiles ?? this.pictures;
  }

  async sort(order) {
    Object.assign(chosen, { down: order === this.entries.order && !this.entries.down, order });
    await this.entries.sort(order, chosen.down);
    this.draw(0);
  }

  // Take up what was just stored, if it belongs here.
  take(files) {
    if (this.text || !this.shelf.own) return;
    const mine = files.filter((file) => file.key.startsWith(this.prefix)).map((file) => {
      const deeper = file.key.indexOf("/", this.prefix.length);
      return deeper < 0 ? entryOf(file) : folderOf(file.key.slice(0, deeper + 1));
    });
    if (!mine.length) return;
    const active = this.entries.all[this.rows.active]?.key;
    this.entries.add(mine);
    this.draw(this.entries.indexOf(active));
  }

  // Show what another window, a phone or a command changed, unless the folder takes several pages.
  async compare() {
    const { signal } = this.loading;
    if (!this.whole || this.text || this.atFront) return;
    const query = new URLSearchParams({ prefix: this.prefix, delimiter: "/" });
    const listing = await call("GET", `/files?${query}`, undefined, { signal }).catch(() => null);
    if (!listing || listing.next || signal.aborted) return;
    const now = [...listing.folders.map(folderOf), ...listing.files.map(entryOf)];
    const keys = new Set(now.map(({ key }) => key));
    const active = this.entries.all[this.rows.active]?.key;
    this.entries.remove([...this.entries.keys.keys()].filter((key) => !keys.has(key)));
    this.entries.add(now);
    this.draw(this.entries.indexOf(active));
  }

  // Look again at the files in sight that lack copies: they are being made. No event tells of the others' albums.
  async freshen() {
    if (!this.shelf.own) return this.atFront && !document.hidden && this.showFront().catch(() => {});
    const [first, last] = this.rows.range();
    const short = this.entries.all.slice(first, last).filter(({ copies }) => copies && copies.durable < copies.wanted);
    if (document.hidden || !short.length || this.freshening || this.viewer) return;
    this.freshening = true;
    const found = await Promise.allSettled(short.slice(0, FRESH_MAX).map(({ key }) => call("GET", `/info/${keyPath(key)}`)));
    this.freshening = false;
    const files = found.filter(({ value }) => value?.copies && value.copies.durable !== this.entries.keys.get(value.key)?.copies?.durable);
    if (!files.length) return;
    this.entries.add(files.map(({ value }) => entryOf(value)));
    this.draw();
  }

  type() {
    clearTimeout(this.typing);
    this.typing = setTimeout(() => this.search(this.field.value), TYPING_MS);
  }

  search(text) {
    text = text.trim();
    if (looksShared(text)) {
      this.field.value = "";
      openShared(text).catch(notifyProblem);
      return;
    }
    if (text === this.text) return;
    this.text = text;
    if (!text) this.field.value = "";
    this.rows.active = 0;
    this.load().catch(notifyProblem);
  }

  steer(event) {
    if (event.key === "Escape") this.search("");
    else if (event.key === "ArrowDown" || event.key === "Enter") this.rows.go(0);
    else return;
    event.preventDefault();
  }

  async makeFolder() {
    const name = await askText("New folder", "Name", "Create");
    if (!name) return;
    try {
      await call("POST", "/folders", { key: this.prefix + name });
      this.take([{ key: this.prefix + name, kind: "folder", size: 0, mtime: new Date() }]);
      location.hash = this.shelf.hashOf(`${this.prefix}${name}/`);
    } catch (problem) {
      notifyProblem(problem);
    }
  }

  // Show a file that is listed, or one that was named in the address.
  async view(key) {
    const entry = this.entries.keys.get(key) ?? entryOf(await this.lookUp(key));
    this.viewer ??= openViewer({
      next: (from, step) => {
        const files = this.entries.all;
        for (let index = this.entries.indexOf(from.key) + step; files[index]; index += step) if (!files[index].folder) return files[index];
        return null;
      },
      go: (to) => location.replace(this.shelf.hashOf(to.key)),
      remove: this.shelf.own && ((one) => { this.close(); this.remove([one]); }),
      restorer: (one) => this.restorer([one]),
      close: () => this.close(),
    });
    const others = () => this.shelf.actions([entry]).slice(1).map(([label, picture, work]) => iconButton(picture, label, () => work().catch(notifyProblem)));
    this.viewer.show(this.shelf.own ? entry : { ...entry, tools: others() });
    this.rows.active = Math.max(0, this.entries.indexOf(key));
  }

  async lookUp(key) {
    if (this.shelf.own) return call("GET", `/info/${keyPath(key)}`);
    const [file] = (await call("GET", `/files?${new URLSearchParams({ prefix: key, limit: 1 })}`)).files;
    if (file?.key !== key) throw new Error("This file is not in the album.");
    return file;
  }

  close() {
    if (this.came) history.back();
    else location.replace(this.shelf.hashOf(this.prefix));
  }

  leave() {
    this.viewer.end();
    this.viewer = null;
    this.came = false;
    this.rows.go(this.rows.active);
  }
}
