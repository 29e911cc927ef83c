// Targets: the disks, shares and buckets with a complete copy of this computer's files. The node does the work.

import { call } from "./api.js";
import { askForm, button, choice, doing, field, h, notify, sheet } from "./dom.js";
import { count, size } from "./format.js";
import { placeFields } from "./target_location.js";

const TARGETS = "/local/targets";
const RUNNING = { sync: "Updating", check: "Checking", remove: "Removing", import: "Importing", empty: "Emptying its bin and updating" };

export async function addTarget() {
  const place = placeFields("Plug in a USB disk, or connect a network drive. Other files on it are not touched.", { isWritten: true });
  const added = await askForm("Add a disk or cloud storage", "Use it for backups", ({ name }) => call("POST", TARGETS, { ...place.read(), name }),
    h("p", {}, "Every folder that you back up is copied there, encrypted: now, and with every backup."),
    place.element, field("name", "Name (optional)", { placeholder: "By default, the name of the folder", maxlength: 60 }));
  if (added?.new && added.size) notify(`The ${size(added.size)} that are stored already are copied to ${added.target.name} now.`);
  for (const warning of added?.warnings ?? []) notify(warning, { kind: "bad", seconds: 600 });
}

function importTarget() {
  const place = placeFields("It is only read.");
  return askForm("Import a member's disk", "Import", () => call("POST", `${TARGETS}/import`, place.read()),
    h("p", {}, "This computer takes the encrypted copies that it should keep from another member's disk, so that a large first backup need not cross the internet."), place.element);
}

function removeTarget({ id, name, only_there: only }) {
  return askForm(`Stop using ${name}?`, "Stop using it", ({ force }) => call("POST", `${TARGETS}/remove`, { name: id, force: Boolean(force) }),
    h("p", {}, "It is no longer updated. Nothing is deleted from it.", only > 0 && ` ${size(only)} are only there, and are copied to this computer first.`),
    only > 0 && choice("checkbox", "force", "It is permanently lost", "Give up that data if it cannot be read."));
}

// Return what says how far a target is, and its running or failed `job`.
export function targetLines(target, job) {
  const isOutdated = ["sync", "empty"].includes(job?.action) && (job.state === "done" || target.current); // the sentence says more
  return [
    h("p", { class: target.overdue ? "bad" : null }, `${target.name}: ${target.sentence}.`, target.overdue && " An update is overdue."),
    target.same_disk && h("p", { class: "bad" }, "It does not protect your files if this computer's disk fails."),
    job && (job.state === "running" || !isOutdated) && jobLine(job),
    target.failure !== "" && job?.state !== "running" && !job?.outcome.startsWith(target.failure) && h("p", { class: "bad" }, target.failure),
  ].filter(Boolean);
}

export const jobLine = ({ action, state, copied, outcome }) => (state === "running"
  ? h("p", {}, `${RUNNING[action]}${copied ? `: ${size(copied)} copied so far.` : " …"} You may close this page.`)
  : h("p", { class: state === "done" ? "good" : "bad" }, outcome));

// Return the targets, each with the `space` of its disk if that is plugged in.
export async function withSpace(targets) {
  const { spaces } = await call("GET", `${TARGETS}/space`);
  return targets.map((target) => ({ ...target, space: spaces.find((one) => one.target === target.id) }));
}

export function spaceLine({ space, condition, kind }) {
  if (!space) return kind === "folder" && condition === "absent" && h("p", { class: "note" }, "Its free space is shown while it is plugged in.");
  const used = h("span", {});
  used.style.width = `${Math.round(100 * (1 - space.free / space.size))}%`;
  return h("p", { class: "row" }, h("span", { class: "gauge" }, used), `${size(space.free)} free of ${size(space.size)}`);
}

function parityLine({ parity, objects_without_parity: lacking }) {
  return parity && h("p", { class: "note" }, lacking
    ? "Some of its data has no parity against bad sectors. Check and repair adds the parity, which needs about 5 % more space."
    : "Its data is stored with parity, which corrects bad sectors.");
}

function card(target, job) {
  const act = (label, work, options) => button(label, doing(work), { "aria-label": `${label}: ${target.name}`, disabled: job?.state === "running", ...options });
  const sync = (check) => () => call("POST", `${TARGETS}/sync`, { name: target.id, check });
  return sheet("disk", target.name, h("p", { class: "quiet" }, target.location), targetLines(target, job), spaceLine(target), parityLine(target),
    h("p", { class: "note" }, `This computer's backups take ${size(target.size)} on it. Deleted files stay on it for ${count(target.bin_days, "day")} longer.`),
    h("p", { class: "actions" }, act("Update now", sync(false), { picture: "upload" }), act("Check and repair", sync(true)), act("Remove …", () => removeTarget(target), { look: "plain" })));
}

function leftBehindCard(target, job) {
  return sheet("disk", target.name, h("p", { class: "quiet" }, target.location), h("p", { class: "bad" }, target.sentence), job && jobLine(job),
    h("p", { class: "actions" }, button("Add it again …", doing(addTarget), { "aria-label": `Add it again: ${target.name}` }),
      button("Forget it …", () => removeTarget(target), { "aria-label": `Forget it: ${target.name}`, look: "plain" })));
}

export const targetJobs = async () => new Map((await call("GET", `${TARGETS}/jobs`)).jobs.map((job) => [job.target, job]));

// Return the part of Backups that lists the targets, and those `left` behind by a lost computer. Only somebody with `others` in the network can import.
export function targetCards(targets, left, jobs, others) {
  return [
    h("h2", {}, "Disks and cloud storage"),
    ...targets.map((target) => card(target, jobs.get(target.id))),
    ...left.map((target) => leftBehindCard(target, jobs.get(target.id))),
    sheet("plus", targets.length ? "Add another disk" : "Back up to a disk, too",
      h("p", {}, "A USB disk, a network drive, a server with SSH or cloud storage gets a complete, encrypted copy. With it, your 24 recovery words bring everything back. You can rotate several disks."),
      jobs.has("") && jobLine(jobs.get("")),
      h("p", { class: "actions" }, button("Add a disk or cloud storage …", doing(addTarget), { look: targets.length || others ? "" : "primary" }),
        others && button("Import a member's disk …", doing(importTarget), { look: "plain" }))),
  ];
}
