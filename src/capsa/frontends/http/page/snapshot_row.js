// A row of a folder as it was on an earlier day.

import { fileUrl } from "./api.js";
import { button, h } from "./dom.js";
import { iconOf } from "./file_labels.js";
import { pastHash } from "./file_row.js";
import { day, dayAndTime, size } from "./format.js";
import { icon } from "./icons.js";
import { showThumb } from "./thumbnails.js";

// Return the cells of a row, and `fill(entry, at)`, which makes them say what the snapshot with that id shows.
export function makePastRow(act) {
  const picture = h("span", { class: "kind" });
  const photo = h("img", { alt: "", hidden: true, decoding: "async" });
  const link = h("a", { tabindex: -1 });
  const about = h("span", { class: "about" });
  const name = h("div", { role: "gridcell", class: "name" }, photo, picture, h("div", {}, link, about));
  const time = h("div", { role: "gridcell", class: "time" });
  const bytes = h("div", { role: "gridcell", class: "size" });
  const save = h("a", { class: "button bare download", tabindex: -1 }, icon("download"));
  const back = button("Restore", () => act("back"), { tabindex: -1, class: "plain restore" });

  function fill(entry, at) {
    const { folder, key } = entry;
    const url = `${fileUrl(key)}?${new URLSearchParams({ at })}`;
    picture.replaceChildren(icon(iconOf(entry)));
    showThumb(photo, { ...entry, at });
    name.classList.toggle("folder", folder);
    link.textContent = link.title = entry.name;
    link.href = folder ? pastHash(key, at) : url;
    time.textContent = folder ? "" : day(entry.time);
    time.title = folder ? "" : dayAndTime(entry.time);
    bytes.textContent = folder ? "" : size(entry.size);
    about.textContent = folder ? "" : `${size(entry.size)} · ${day(entry.time)}`;
    save.hidden = folder;
    save.href = `${url}&download=true`;
    save.download = entry.name;
    save.title = `Download ${entry.name}`;
    save.setAttribute("aria-label", save.title);
    back.setAttribute("aria-label", `Restore ${entry.name}`);
  }
  return { cells: [name, time, bytes, h("div", { role: "gridcell", class: "more" }, save, back)], fill };
}
