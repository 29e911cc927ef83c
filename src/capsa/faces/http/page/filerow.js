// A row of the list of files. It is made once, and filled again and again while the list scrolls.

import { h, iconButton } from "./dom.js";
import { copiesOf, iconOf } from "./filewords.js";
import { icon, pathOf } from "./icons.js";
import { hasThumb, thumb } from "./thumbs.js";
import { ago, dayAndTime, size } from "./words.js";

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
// button.
export function makeFileRow(act) {
  const picture = icon("file");
  const photo = h("img", { alt: "", hidden: true, decoding: "async" });
  let shown = null;
  const link = h("a", { tabindex: -1 });
  const where = h("span", { class: "where" });
  const about = h("span", { class: "about" });
  const name = h("div", { role: "gridcell", class: "name" }, picture, photo, h("div", {}, link, where, about));
  const copies = h("div", { role: "gridcell" });
  const time = h("div", { role: "gridcell", class: "time" });
  const bytes = h("div", { role: "gridcell", class: "size" });
  let folder = false;
  const more = iconButton("info", "", () => act(folder ? "remove" : "details"), { tabindex: -1 });

  function fill(entry, { found, picked, tiles }) {
    name.parentElement.setAttribute("aria-selected", picked);
    ({ folder } = entry);
    const made = folder ? { text: "", look: "" } : copiesOf(entry);
    const when = entry.time && !folder ? ago(entry.time) : "";
    const many = folder ? "" : size(entry.size);
    draw(picture, iconOf(entry));
    if (shown !== entry || !tiles) photo.hidden = true;
    shown = entry;
    if (tiles && photo.hidden && hasThumb(entry)) {
      thumb(entry, ({ url, turn }) => {
        Object.assign(photo, { src: url, hidden: false, className: `turn${turn}` });
      }, () => shown === entry && photo.isConnected);
    }
    draw(more.firstChild, folder ? "trash" : "info");
    name.classList.toggle("folder", folder);
    set(link, entry.name);
    link.href = hashOf(entry.key);
    link.title = entry.name;
    where.hidden = !found;
    about.hidden = found;
    if (found) set(where, folderPart(folder ? entry.key.slice(0, -1) : entry.key).slice(0, -1) || "Files");
    set(about, [many, when, made.look === "warn" && made.text].filter(Boolean).join(" · "));
    set(copies, made.text);
    copies.className = `copies ${made.look}`;
    set(time, when);
    time.title = when && dayAndTime(entry.time);
    set(bytes, many);
    more.title = `${folder ? "Remove" : "Details of"} ${entry.name}`;
    more.setAttribute("aria-label", more.title);
  }
  return { cells: [name, copies, time, bytes, h("div", { role: "gridcell", class: "more" }, more)], fill };
}
