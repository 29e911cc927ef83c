// What takes the space of a full disk, with a button for each way to free it.

import { followRemedy } from "./advice_buttons.js";
import { call } from "./api.js";
import { button, doing, empty, h, keepShowing } from "./dom.js";
import { chooseExclusions } from "./exclusion_dialog.js";
import { size } from "./format.js";
import { compactPacks, confirmExclusions, deleteLocalCopy, emptyBin, forgetSnapshots, removeFiles } from "./free_space_dialogs.js";
import { jobLine, spaceLine, targetJobs, withSpace } from "./targets.js";

export const title = "Disk space";
export const part = "backups";

const EVERY_MS = 2000;

// For each use of space, what the person should know about it, and the button that frees it.
const USES = {
  excluded: { label: "Delete …", work: removeFiles, note: "The backup leaves these files out now, but has kept what it stored earlier." },
  deleted: { label: "Delete …", work: removeFiles, note: "These files are no longer in the folder." },
  older: { label: "Delete …", work: removeFiles, note: "The current version of each file stays." },
  current: { label: "Exclude files …", work: ({ name }) => chooseExclusions(name) },
  pinned: { label: "Acknowledge …", work: acknowledgeChange, note: "Many files have changed or are gone. They can be deleted once you have acknowledged that this was intended." },
  protected: { label: "Forget snapshots …", work: ({ name }, place) => forgetSnapshots(name, place), note: "Retained and shared files stay, even if you forget their snapshots." },
  concurrent: { label: "Open Files", link: "#/files/", note: "You can remove such versions one by one." },
  "local-copy": { label: "Delete …", work: deleteLocalCopy, note: "The backup also has a copy in another place." },
  packs: { label: "Compact …", work: (_item, place) => compactPacks(place), note: "Compacting needs some free space. If the disk is full, free something else first." },
  bin: { label: "Empty the bin …", work: (_item, place) => emptyBin(place) },
  "ended-retention": { label: "Empty the bin …", work: (_item, place) => emptyBin(place), note: "They can be deleted once other computers have confirmed the date or, on a lone computer, after two days." },
  "target-bin": { label: "Empty the bin …", work: (_item, place) => emptyBin(place) },
  member: { label: "Open Settings", link: "#/settings/", note: "If you give the others less space, their copies move to other members." },
};
const UNSCHEDULED = {
  label: "Open Backups",
  link: "#/backups/",
  note: "To exclude some of these files, first add their folder under Backups. If you have uploaded them, remove some under Files.",
};

function acknowledgeChange({ name }) {
  return followRemedy({ action: "acknowledge", arguments: ["--", name] });
}

export async function show(_place, main) {
  if (!(await call("GET", "/to-do")).local) {
    main.append(h("h1", {}, title), empty("lock", "Only at the computer itself", "Open capsa there, from its menu, to see what takes the space and to free it."));
    return undefined;
  }
  let measurement = null;
  const running = new Set();

  // The report reads the whole catalog. It is therefore made again only after an action, a backup or a target's job.
  function reportFor(activity) {
    const summary = summarise(activity);
    if (measurement?.summary !== summary) {
      measurement = { summary, report: measure() };
      measurement.report.catch((problem) => {
        // A failed report is tried again, unless the person has declined to give the passphrase for it.
        if (problem.status !== 423) measurement = null;
      });
    }
    return measurement.report;
  }

  // A double click starts an action once. The report is made again afterwards, even if the action has failed halfway.
  function actionButton(label, subject, work) {
    const name = `${label}: ${subject}`;
    async function run() {
      if (running.has(name)) return;
      running.add(name);
      try {
        await work();
      } finally {
        running.delete(name);
        measurement = null;
      }
    }
    return button(label, doing(run), { "aria-label": name });
  }

  return keepShowing(main, EVERY_MS, async () => {
    const activity = await askActivity();
    return layOut(await reportFor(activity), activity, actionButton);
  });
}

async function measure() {
  const [{ places }, { origins }] = await Promise.all([call("GET", "/local/space"), call("GET", "/local/backups/origins")]);
  return { places, origins };
}

async function askActivity() {
  const [{ folders }, { targets }, jobs] = await Promise.all([call("GET", "/local/backups"), call("GET", "/local/targets"), targetJobs()]);
  return { folders, targets: await withSpace(targets), jobs };
}

// Return a text that changes whenever the report may have changed.
function summarise({ folders, targets, jobs }) {
  return JSON.stringify([
    folders.map(({ key, state, last }) => [key, state, last]),
    targets.map(({ id, failure }) => [id, failure]),
    [...jobs.values()].map(({ state }) => state),
  ]);
}

function layOut({ places, origins }, activity, actionButton) {
  const emptying = [...activity.jobs.values()].filter(({ action }) => action === "empty");
  return h("div", { class: "column" }, h("h1", {}, title),
    emptying.map((job) => h("div", { class: "sheet", role: "status" }, jobLine(job))),
    places.map((report) => placeSheet(report, activity, actionButton)),
    folderList(activity.folders, origins, places[0].place, actionButton));
}

function placeSheet({ place, heading, items, advice }, { folders, targets }, actionButton) {
  const target = place.kind === "target" && targets.find(({ name }) => name === place.names[0]);
  const name = place.kind === "computer" ? "This computer" : place.names.join(", ");
  const hasNothingToFree = !place.short && items.length === 0;
  return h("section", { class: "sheet" },
    h("h2", {}, place.short ? name : "No disk is full"),
    target && spaceLine(target),
    h("p", {}, hasNothingToFree ? "capsa stores nothing large that could be freed." : heading),
    items.length > 0 && h("ul", { class: "settings" }, items.map((item) => itemRow(item, place, folders, actionButton))),
    advice !== "" && h("p", { class: "note" }, advice));
}

function itemRow(item, place, folders, actionButton) {
  const lacksSchedule = item.use === "current" && !folders.some(({ key }) => key === item.name);
  const { label, work, link, note } = lacksSchedule ? UNSCHEDULED : USES[item.use];
  return h("li", {},
    h("div", { class: "use" }, h("span", { class: "amount" }, size(item.size)),
      h("div", {}, h("p", {}, item.description), note && h("p", { class: "note" }, note))),
    link ? h("a", { class: "button", href: link }, label) : actionButton(label, item.description, () => work(item, place)));
}

// List the backups of this computer, with or without a schedule. Forgetting snapshots frees space in `place`.
function folderList(folders, origins, place, actionButton) {
  const keys = new Set([...folders, ...origins.filter(({ here }) => here)].map(({ key }) => key));
  const rows = [...keys].map((key) => {
    const schedule = folders.find((one) => one.key === key);
    const isRunning = ["waiting", "running"].includes(schedule?.state);
    return h("li", {},
      h("div", {}, h("h3", {}, key),
        isRunning && h("p", { class: "note" }, "A backup is running. This page shows the new sizes when it has finished."),
        !isRunning && schedule?.problem ? h("p", { class: "bad" }, schedule.problem) : null),
      h("div", { class: "actions" },
        !isRunning && schedule?.excludes_too_much && actionButton("Confirm the exclusions …", key, () => confirmExclusions(key)),
        schedule && actionButton("Exclude files …", key, () => chooseExclusions(key)),
        actionButton("Forget snapshots …", key, () => forgetSnapshots(key, place))));
  });
  return rows.length > 0 && h("section", {}, h("h2", {}, "Backed-up folders"), h("ul", { class: "settings sheet" }, rows));
}
