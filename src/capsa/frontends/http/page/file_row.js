// A row of the list of files. It is made once, and filled again and again while the list scrolls.

import { button, h, iconButton } from "./dom.js";
import { copiesOf, iconOf } from "./file_labels.js";
import { bare, parentOf } from "./folder_entries.js";
import { ago, dayAndTime, size } from "./format.js";
import { icon, pathOf } from "./icons.js";
import { showThumb } from "./thumbnails.js";

export const hashOf = (key) => `#/files/${encodeURIComponent(key)}`;
// The address of a folder as the snapshot with an id shows it; without one, the last.
export const pastHash = (folder, id = "") => `#/past/${encodeURIComponent(`${id}/${folder}`)}`;
export const folderPart = (place) => place.slice(0, place.lastIndexOf("/") + 1);

function set(element, text) {
  if (element.firstChild) element.firstChild.data = text;
  else element.append(text);
}

function draw(svg, name) {
  if (svg.name === name) return;
  svg.name = name;
  svg.firstChild.setAttribute("d", pathOf(name));
}

// Return the cells of a row, and `fill(entry, options)`, which makes them say what they should. `act(name)` hears of its
// buttons.
export function makeFileRow(act) {
  const picture = icon("file");
  const photo = h("img", { alt: "", hidden: true, decoding: "async" });
  const link = h("a", { tabindex: -1 });
  const where = h("span", { class: "where" });
  const about = h("span", { class: "about" });
  const name = h("div", { role: "gridcell", class: "name" }, picture, photo, h("div", {}, link, where, about));
  const copies = h("div", { role: "gridcell" });
  const time = h("div", { role: "gridcell", class: "time" });
  const bytes = h("div", { role: "gridcell", class: "size" });
  const more = iconButton("info", "", () => act("details"), { tabindex: -1 });
  const restore = button("Restore", () => act("restore"), { tabindex: -1, class: "plain restore" });
  const pick = iconButton("check", "", ({ shiftKey }) => act(shiftKey ? "reach" : "pick"), { tabindex: -1, class: "bare pick" });

  function fill(entry, { found, picked, tiles, shelf, isBackedUp }) {
    name.parentElement.setAttribute("aria-selected", picked);
    const { folder } = entry;
    const hasDetails = shelf.own && !folder;
    if (folder) name.parentElement.dataset.folder = entry.key;
    else delete name.parentElement.dataset.folder;
    const made = !hasDetails ? { text: "", look: "" } : copiesOf(entry);
    const when = entry.time && !folder && !tiles ? ago(entry.time) : "";
    const many = folder ? "" : size(entry.size);
    draw(picture, iconOf(entry));
    showThumb(photo, tiles ? entry : null);
    draw(more.firstChild, hasDetails ? "info" : "more");
    name.classList.toggle("folder", folder);
    set(link, entry.name);
    link.href = shelf.hashOf(entry.key);
    link.title = entry.name;
    where.hidden = !found;
    about.hidden = found;
    if (found) set(where, bare(parentOf(entry.key)).slice(shelf.own ? 0 : 1) || shelf.title);
    set(about, [many, when, made.look === "warn" && made.text].filter(Boolean).join(" · "));
    set(copies, made.text);
    copies.className = `copies ${made.look}`;
    set(time, when);
    time.title = when && dayAndTime(entry.time);
    set(bytes, many);
    more.title = `${hasDetails ? "Details of" : "Actions for"} ${entry.name}`;
    more.setAttribute("aria-label", more.title);
    restore.hidden = !isBackedUp;
    restore.setAttribute("aria-label", `Restore ${entry.name}`);
    pick.setAttribute("aria-label", pick.title = `Select ${entry.name}`);
  }
  return { cells: [name, copies, time, bytes, h("div", { role: "gridcell", class: "more" }, restore, pick, more)], fill };
}
