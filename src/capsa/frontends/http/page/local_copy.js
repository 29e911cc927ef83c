// The encrypted copy of the backups in the data directory: where it is, how large, and a switch for each folder.

import { call } from "./api.js";
import { ask, button, doing, h, notify, sheet } from "./dom.js";
import { list, size } from "./format.js";

const LOCAL_COPY = "/local/backups/local-copy";
const FRESH_MS = 60000;

let measured = null;
let question = { asked: -Infinity };

// Measure again when the store's size has changed. The page does not wait for that, because the node asks the members.
function refresh(storeBytes) {
  if (question.isOpen || (question.storeBytes === storeBytes && performance.now() < question.asked + FRESH_MS)) return;
  question = { asked: performance.now(), storeBytes, isOpen: true };
  call("GET", LOCAL_COPY)
    .then((answer) => { measured = answer; }, () => { question.asked = -Infinity; })
    .finally(() => { question.isOpen = false; });
}

async function switchOff({ key, folder }, places) {
  const text = `capsa deletes its encrypted copy from this computer as soon as the other copies are verified. Your files in ${folder} are not touched. You then have one copy fewer, and viewing or restoring a file needs ${places.length > 1 ? "one of these: " : ""}${list(places)}.`;
  if (!await ask(`Switch off the local copy of ${key}?`, text, "Switch off", { danger: true })) return;
  await call("POST", LOCAL_COPY, { key, keep: false });
  notify(`A backup of ${key} starts in a moment. It frees the space once the other copies are verified.`);
}

async function switchOn({ key }) {
  const text = "New and changed files are kept on this computer again. The next backup also fetches the earlier files back, if they fit.";
  if (await ask(`Switch on the local copy of ${key}?`, text, "Switch on")) await call("POST", LOCAL_COPY, { key, keep: true });
}

function folderRow(backup, places) {
  const isOn = backup.local_copy;
  const label = isOn ? "Switch off …" : "Switch on …";
  const work = () => (isOn ? switchOff(backup, places) : switchOn(backup));
  return h("li", {}, h("span", {}, `${backup.key}: ${isOn ? "on" : "off"}`),
    (!isOn || places.length > 0) && button(label, doing(work), { "aria-label": `${label}: local copy of ${backup.key}` }));
}

// Return the card of the local copy; nothing before the first backup, or if the node's store is in a bucket.
export function localCopyCard({ folders, other_places: places }, { bytes, bucket, safety }) {
  if (bucket || safety === "empty") return null;
  refresh(bytes);
  const active = folders.filter(({ state }) => state !== "stopped");
  return sheet("home", "Local copy",
    h("p", { class: "quiet" }, measured?.directory ?? "In capsa's data directory"),
    h("p", {}, measured ? `Your stored data takes ${size(measured.size)} on this computer, which has ${size(measured.free)} free.` : "Measuring its size …"),
    h("p", { class: "note" }, "With this encrypted copy, you can restore files without a backup disk or another computer. ",
      places.length ? "If you switch it off, data leaves this computer once its other copies are verified. The catalog and small pieces of files stay." : "You can switch it off once another place has your backups."),
    active.length ? h("ul", { class: "switches" }, active.map((backup) => folderRow(backup, places)))
      : h("p", { class: "note" }, "Each folder that you back up on this page gets a switch here."));
}
