// The banner on top of every page: where the files are safe, or else what is wrong and how to fix it.

import { remedyButton } from "./advice_buttons.js";
import { call } from "./api.js";
import { h } from "./dom.js";
import { follow } from "./events.js";
import { day } from "./format.js";
import { icon } from "./icons.js";
import { queue } from "./upload_queue.js";

const LOOKS = {
  safe: ["good", "check"],
  empty: ["quiet", "info"],
  working: ["warn", "clock"],
  risk: ["bad", "warning"],
  lost: ["bad", "warning"],
};
const EVERY_MS = 15000;
const WORKING_MS = 3000;
const PAUSE_MS = 1000;
const bannerOf = (safety, text) => ({ safety, messages: text ? [{ text, buttons: [] }] : [] });
const UPLOADING = bannerOf("working", "Files are being stored. Keep this page open.");
const SILENT = "The node on this computer does not answer: nothing is kept safe now.";

function messageRow({ text, buttons }, addition) {
  const useful = buttons.filter(({ link }) => !link || link !== location.hash);
  return h("div", { class: "message" }, h("p", {}, text, addition), useful.length > 0 && h("p", { class: "actions" }, useful.map(remedyButton)));
}

// Keep the banner in `place` true for as long as the page is open.
export function showHealth(place) {
  let shown = "";
  let timer = 0;
  let asking = false;
  let told = bannerOf("", "");
  let stored = 0; // counts up whenever the uploads change: an answer that was asked for before is outdated
  let heard = 0;

  async function look() {
    clearTimeout(timer);
    if (asking || document.hidden) return;
    asking = true;
    const asked = stored;
    try {
      told = await call("GET", "/health/banner");
    } catch (problem) {
      const sentence = problem.status === 401 ? "" : problem.status ? problem.message : SILENT;
      told = bannerOf("risk", sentence);
    }
    heard = asked;
    asking = false;
    show();
    timer = setTimeout(look, heard === stored && told.safety !== "working" ? EVERY_MS : WORKING_MS);
  }

  // The node does not know of files that wait in this browser.
  function show() {
    const uploading = (queue.left || heard !== stored) && ["safe", "empty"].includes(told.safety);
    const banner = uploading ? UPLOADING : told;
    if (shown === JSON.stringify([banner, location.hash])) return;
    shown = JSON.stringify([banner, location.hash]);
    const { safety, messages: [first, ...further] } = banner;
    const drill = told.drilled && safety === "safe" && h("small", { class: "quiet" }, ` A trial recovery passed on ${day(told.drilled)}.`);
    const [look, picture] = LOOKS[safety] ?? LOOKS.risk;
    place.replaceChildren(...(first
      ? [h("div", { class: `health ${look}`, "data-safety": safety }, icon(picture),
        h("div", {}, messageRow(first, drill), further.map((one) => messageRow(one))))]
      : []));
  }

  const soon = () => {
    clearTimeout(timer);
    timer = setTimeout(look, PAUSE_MS);
  };
  document.addEventListener("visibilitychange", soon);
  addEventListener("hashchange", soon);
  addEventListener("hashchange", show);
  addEventListener("capsa:changed", soon);
  addEventListener("capsa:cut", soon);
  queue.addEventListener("change", () => {
    if (queue.left) stored += 1;
    else soon();
    show();
  });
  follow("/events", ["files", "node", "copies", "health"], soon, look);
  look();
}
