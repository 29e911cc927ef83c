// One sentence on top of every page: whether the files are safe, at whose homes, and what to do.

import { call } from "./api.js";
import { h } from "./dom.js";
import { follow } from "./events.js";
import { icon } from "./icons.js";
import { queue } from "./uploads.js";
import { day } from "./words.js";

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
const UPLOADING = { safety: "working", sentence: "Files are being stored.", advice: "Keep this page open." };
const SILENT = "The node on this computer does not answer: nothing is kept safe now.";

// The place where the advice can be followed.
const placeFor = ({ advice, others }) => advice?.includes("under First steps") ? "#/welcome/" : others === 0 ? "#/backups/" : "#/network/";

// Keep the sentence in `place` true for as long as the page is open.
export function showHealth(place) {
  let shown = "";
  let timer = 0;
  let asking = false;
  let told = { safety: "", sentence: "" };
  let stored = 0; // counts up whenever the uploads change: an answer that was asked for before is outdated
  let heard = 0;

  async function look() {
    clearTimeout(timer);
    if (asking || document.hidden) return;
    asking = true;
    const asked = stored;
    try {
      told = await call("GET", "/health");
    } catch (problem) {
      const sentence = problem.status === 401 ? "" : problem.status ? problem.message : SILENT;
      told = { safety: "risk", sentence };
    }
    heard = asked;
    asking = false;
    show();
    timer = setTimeout(look, heard === stored && told.safety !== "working" ? EVERY_MS : WORKING_MS);
  }

  // The node does not know of files that wait in this browser.
  function show() {
    const uploading = (queue.left || heard !== stored) && ["safe", "empty"].includes(told.safety);
    const { safety, sentence, advice } = uploading ? UPLOADING : told;
    const text = advice ? `${sentence} ${advice}` : sentence;
    if (shown === safety + text + told.drilled) return;
    shown = safety + text + told.drilled;
    const drill = told.drilled && safety === "safe" && h("small", { class: "quiet" }, ` A trial recovery passed on ${day(told.drilled)}.`);
    const [look, picture] = LOOKS[safety] ?? LOOKS.risk;
    place.replaceChildren(...(sentence
      ? [h("a", { class: `health ${look}`, href: placeFor(told), "data-safety": safety }, icon(picture), h("span", {}, text, drill))]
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
  queue.addEventListener("change", () => {
    if (queue.left) stored += 1;
    else soon();
    show();
  });
  follow("/events", ["files", "node", "copies", "health"], soon, look);
  look();
}
