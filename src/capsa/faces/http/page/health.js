// One sentence on top of every page: whether the files are safe, at whose homes, and what to do.

import { call } from "./api.js";
import { h } from "./dom.js";
import { follow } from "./events.js";
import { icon } from "./icons.js";

const LOOKS = {
  safe: ["good", "check"],
  empty: ["quiet", "info"],
  working: ["warn", "clock"],
  risk: ["bad", "warning"],
  lost: ["bad", "warning"],
};
const EVERY_MS = 15000;
const PAUSE_MS = 1000;

let told = null;
const listeners = new Set();

// What the node said last, as `GET /health` returns it; `listen` hears of every change. Returns what ends that.
export function followHealth(listen) {
  listeners.add(listen);
  if (told) listen(told);
  return () => listeners.delete(listen);
}

// Keep the sentence in `place` true for as long as the page is open.
export function showHealth(place) {
  let shown = "";
  let timer = 0;
  let asking = false;

  async function look() {
    clearTimeout(timer);
    if (asking || document.hidden) return;
    asking = true;
    try {
      told = await call("GET", "/health");
      for (const listen of listeners) listen(told);
      show(told.safety, told.sentence);
    } catch (problem) {
      if (problem.status === 401) show("", "");
      else show("risk", problem.status ? problem.message : "The node on this computer does not answer: nothing is kept safe now.");
    }
    asking = false;
    timer = setTimeout(look, EVERY_MS);
  }

  function show(safety, sentence) {
    if (shown === safety + sentence) return;
    shown = safety + sentence;
    const [look, picture] = LOOKS[safety] ?? LOOKS.risk;
    place.replaceChildren(...(sentence
      ? [h("a", { class: `health ${look}`, href: "#/network/", "data-safety": safety }, icon(picture), h("span", {}, sentence))]
      : []));
  }

  const soon = () => {
    clearTimeout(timer);
    timer = setTimeout(look, PAUSE_MS);
  };
  document.addEventListener("visibilitychange", soon);
  addEventListener("hashchange", soon);
  addEventListener("capsa:changed", soon);
  addEventListener("capsa:cut", soon);
  follow("/events", ["node", "copies", "health"], soon, look);
  look();
}
