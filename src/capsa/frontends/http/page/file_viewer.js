// Show a file in the whole window, with buttons for the next and the previous file.

import { fileUrl, request } from "./api.js";
import { button, h, iconButton, notifyProblem } from "./dom.js";
import { openDetails } from "./file_details.js";
import { ago, size } from "./format.js";
import { icon } from "./icons.js";
import { preview } from "./preview.js";
import { apiPath } from "./session.js";
import { openShare } from "./share_dialog.js";

const SWIPE = 60;

// `next(entry, step)` returns a neighbour or null, `go(entry)` goes there; without them there are none.
// `restorer(entry)` returns the function that restores a file of a backup; call `showRestore()` when its answer changes.
export function openViewer({ next = () => null, go, remove, restorer = () => null, close }) {
  let entry = null;
  const name = h("h2", { id: "shown-name", tabindex: -1, autofocus: true });
  const about = h("p", { class: "quiet" });
  const stage = h("div", { class: "stage" });
  const tools = h("div", { class: "actions" });
  const restore = button("Restore", () => restorer(entry)(), { picture: "again", class: "restore" });
  const showRestore = () => { restore.hidden = !restorer(entry); };
  const step = (by) => {
    const to = entry && next(entry, by);
    if (to) go(to);
  };
  const before = iconButton("back", "Previous file", () => step(-1), { class: "bare before" });
  const behind = iconButton("next", "Next file", () => step(1), { class: "bare behind" });
  const dialog = h("dialog", { class: "viewer", "aria-labelledby": "shown-name" }, h("header", {}, h("div", {}, name, about), tools), before, stage, behind);
  dialog.addEventListener("cancel", (event) => { event.preventDefault(); close(); });
  dialog.addEventListener("keydown", (event) => {
    if (event.target.matches("video, audio, pre") || event.ctrlKey || event.altKey || event.metaKey) return;
    if (event.key === "ArrowLeft") step(-1);
    else if (event.key === "ArrowRight") step(1);
    else if (event.key === "Delete" && remove) remove(entry);
  });
  let start = null;
  stage.addEventListener("touchstart", ({ touches }) => { start = touches.length === 1 ? touches[0].clientX : null; }, { passive: true });
  stage.addEventListener("touchend", ({ changedTouches }) => {
    const moved = start === null ? 0 : changedTouches[0].clientX - start;
    if (Math.abs(moved) > SWIPE && !stage.querySelector("video, audio, pre")) step(moved > 0 ? -1 : 1);
  });
  document.body.append(dialog);
  dialog.showModal();

  async function show(what, url = fileUrl(what.key)) {
    entry = what;
    name.textContent = what.name;
    about.textContent = [size(what.size), what.about ?? (what.time && ago(what.time))].filter(Boolean).join(" · ");
    before.disabled = !next(what, -1);
    behind.disabled = !next(what, 1);
    before.hidden = behind.hidden = !go;
    showRestore();
    tools.replaceChildren(restore, ...(what.tools ?? [iconButton("info", "Details", () => openDetails(what, () => remove(what))),
      iconButton("share", "Share", () => openShare([what]).catch(notifyProblem))]),
      h("a", { class: "button bare", href: `${url}${url.includes("?") ? "&" : "?"}download=true`, download: what.name, title: "Download", "aria-label": "Download" }, icon("download")),
      ...(remove ? [iconButton("trash", "Remove", () => remove(what))] : []), iconButton("close", "Close", close));
    try {
      const type = what.type || (await request(apiPath(url), { method: "HEAD" })).headers.get("content-type");
      if (entry === what) stage.replaceChildren(preview({ ...what, type }, url));
    } catch (problem) {
      notifyProblem(problem);
    }
    const following = next(what, 1);
    if (following?.type?.startsWith("image/")) new Image().src = fileUrl(following.key); // it is there when it is asked for
  }

  return { show, showRestore, end: () => { stage.replaceChildren(); dialog.remove(); } };
}
