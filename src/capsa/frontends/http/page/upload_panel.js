// The queue of uploads as people see it: in a corner, on every view.

import { call } from "./api.js";
import { button, h, iconButton } from "./dom.js";
import { goOn } from "./dropped_files.js";
import { count, size, span } from "./format.js";
import { forget, unfinished } from "./unfinished_uploads.js";
import { queue } from "./upload_queue.js";

const EVERY_MS = 300;
const ROWS_MAX = 30;
const DONE_MS = 6000;

const nameOf = (key) => key.slice(key.lastIndexOf("/") + 1);
const speed = (rate) => (rate > 1000 ? `${size(rate)}/s` : "");
const left = (bytes, rate) => (rate > 1000 ? `${span(Math.ceil(bytes / rate))} left` : "");

export function showUploads(corner) {
  let open = matchMedia("(min-width: 46rem)").matches;
  let timer = null;
  let hiding = null;
  const bar = h("progress", { max: 1, "aria-label": "All uploads" });
  const head = h("h2", {});
  const told = h("p", { class: "quiet" });
  const heard = h("p", { class: "heard", role: "status" });
  const list = h("ul", {});
  const rest = h("p", { class: "quiet" });
  // These stay the same elements while the numbers change: a click takes longer than the time between two drawings.
  const pause = iconButton("pause", "Pause", () => queue.pause());
  const resume = iconButton("play", "Resume", () => queue.resume());
  const again = iconButton("again", "Try all again", () => queue.retry());
  const fold = iconButton("minus", "Hide the files", () => { open = false; draw(); });
  const unfold = iconButton("plus", "Show the files", () => { open = true; draw(); });
  const giveUp = iconButton("close", "Cancel the uploads", () => { queue.cancel(); queue.clear(); draw(); });
  const close = iconButton("close", "Close", () => { queue.clear(); draw(); });
  const tools = h("div", { class: "actions" }, pause, resume, again, fold, unfold, giveUp, close);
  const rows = new WeakMap();
  const panel = h("section", { class: "uploads sheet", hidden: true }, h("header", {}, h("div", {}, head, told), tools), bar, list, rest);
  corner.append(panel, heard);

  function draw() {
    timer = null;
    const { left: more, failed, problem, paused, away } = queue;
    if (!more && !failed.length && !queue.done) {
      panel.hidden = true;
      return;
    }
    clearTimeout(hiding);
    panel.hidden = false;
    const rate = queue.rate.get();
    const total = queue.bytes - queue.sent;
    head.textContent = more ? `${count(more, "file")} to go` : failed.length ? `${count(failed.length, "file")} not stored` : `${count(queue.done, "file")} stored`;
    if (heard.textContent !== head.textContent && !more) heard.textContent = head.textContent;
    told.textContent = problem ? [problem.message, problem.hint].join(" ")
      : away ? "Waiting for the node on this computer."
      : paused ? "Paused." : more ? [speed(rate), left(total, rate), failed.length && `${failed.length} not stored`].filter(Boolean).join(" · ") : failed.length || !queue.short ? "" : "The top of the page says whether they have all their copies.";
    told.className = problem ? "bad" : "quiet";
    bar.hidden = !more;
    bar.value = (queue.bytes ? queue.sent / queue.bytes : queue.done / queue.files) || 0;
    pause.hidden = !more || paused;
    resume.hidden = !more || !paused;
    again.hidden = !failed.length;
    fold.hidden = !(more + failed.length) || !open;
    unfold.hidden = !(more + failed.length) || open;
    giveUp.hidden = !(more + failed.length);
    close.hidden = !giveUp.hidden;
    const shown = open ? [...failed, ...queue.going, ...queue.waiting.slice(0, ROWS_MAX)].slice(0, ROWS_MAX) : [];
    const lines = shown.map(row);
    if (lines.length !== list.children.length || lines.some((line, place) => line !== list.children[place])) list.replaceChildren(...lines);
    const hidden = open ? more + failed.length - shown.length : 0;
    rest.textContent = hidden ? `and ${count(hidden, "more", "more")}` : "";
    if (!more && !failed.length) hiding = setTimeout(() => { queue.clear(); draw(); }, DONE_MS);
    if (queue.going.size) timer ??= setTimeout(draw, 1000);
  }

  function row(one) {
    if (!rows.has(one)) rows.set(one, makeRow(one));
    const { element, state, part, retry } = rows.get(one);
    const rate = one.rate.get();
    const text = one.state === "failed" ? [one.problem.message, one.problem.hint].join(" ")
      : one.state === "going" && one.size && one.sent >= one.size ? `${size(one.size)} · being stored`
      : one.state === "going" && one.size ? [`${size(one.sent)} of ${size(one.size)}`, speed(rate), left(one.size - one.sent, rate)].filter(Boolean).join(" · ")
      : one.file ? size(one.size) : "empty folder";
    state.textContent = text;
    state.className = one.state === "failed" ? "bad" : "quiet";
    part.hidden = one.state !== "going" || !one.size;
    part.value = one.size ? one.sent / one.size : 0;
    retry.hidden = one.state !== "failed";
    return element;
  }

  function makeRow(one) {
    const name = nameOf(one.key);
    const state = h("span");
    const part = h("progress", { max: 1, "aria-label": name });
    const retry = iconButton("again", `Try ${name} again`, () => queue.retry([one]));
    const element = h("li", {}, h("div", {}, h("span", { class: "name", title: one.key }, name), state, part), retry,
      iconButton("close", `Leave out ${name}`, () => queue.cancel([one])));
    return { element, state, part, retry };
  }

  queue.addEventListener("change", () => { timer ??= setTimeout(draw, EVERY_MS); });
  addEventListener("beforeunload", (event) => { if (queue.going.size) event.preventDefault(); });
  offerRest(corner);
}

// Name the uploads that were interrupted when the page was left, and go on with them if the person wants.
async function offerRest(corner) {
  const records = await unfinished();
  if (!records.length) return;
  const { uploads } = await call("GET", "/uploads").catch(() => ({ uploads: [] }));
  const there = new Map(uploads.map((one) => [one.key, one.offset]));
  const end = () => panel.remove();
  const panel = h("section", { class: "uploads sheet" },
    h("header", {}, h("div", {}, h("h2", {}, `${count(records.length, "upload")} interrupted`),
      h("p", { class: "quiet" }, records.every((one) => one.handle) ? "Resume the upload where it stopped." : "Choose the same files again to resume the upload where it stopped."))),
    h("ul", {}, records.slice(0, 5).map(({ key, size: all }) => h("li", {}, h("div", {}, h("span", { class: "name" }, nameOf(key)),
      h("span", { class: "quiet" }, there.has(key) ? `${size(there.get(key))} of ${size(all)} are here` : size(all))))),
    records.length > 5 && h("li", { class: "quiet" }, `and ${count(records.length - 5, "more", "more")}`)),
    h("div", { class: "actions" }, button("Resume", () => { end(); goOn(records); }, { look: "primary" }), button("Discard these uploads", () => { end(); forget(records); })));
  corner.append(panel);
}
