// The folders of this computer that the node backs up by itself, and those of the owner's other computers.

import { followRemedy } from "./advice_buttons.js";
import { call } from "./api.js";
import { copiesCard, progressLines } from "./backup_progress.js";
import { runsChart } from "./backup_runs_chart.js";
import { ask, askForm, button, choice, doing, h, keepShowing, notify, sheet } from "./dom.js";
import { hashOf, pastHash } from "./file_row.js";
import { chooseLocal, localName } from "./folder_dialog.js";
import { ago, count, dayAndTime, size } from "./format.js";
import { icon as draw } from "./icons.js";
import { localCopyCard } from "./local_copy.js";
import { allowUnattended } from "./passphrase.js";
import { jobLines, openRestore } from "./restore.js";
import { targetCards, targetJobs, withSpace } from "./targets.js";

export const title = "Backups";
export const icon = "shield";

const EVERY_MS = 2000;


export function show(_place, main) {
  return keepShowing(main, EVERY_MS, async () => {
    const [toDo, status, { restorations }, { nodes }] = await Promise.all([call("GET", "/to-do"), call("GET", "/status"), call("GET", "/restorations"), call("GET", "/peers")]);
    const { node, backups, targets, targets_left_behind: left } = status;
    const [here, jobs, measured] = toDo.local ? await Promise.all([call("GET", "/local/backups"), targetJobs(), withSpace(targets)]) : [];
    const others = backups.filter(({ state }) => state === "elsewhere");
    return h("div", { class: "column" }, h("div", { class: "heading" }, h("h1", {}, title), here && h("a", { class: "button", href: "#/space/" }, draw("disk"), "Disk space")),
      copiesCard(status, here?.running.some(({ stage }) => stage === "storing")),
      here ? [...warnings(here, toDo, node), ...restorations.map(jobCard), ...folderCards(here), adding(here), localCopyCard(here, status), ...targetCards(measured, left, jobs, nodes.length > 1)]
        : h("p", { class: "sheet" }, "Backups are set up at the computer that has the folders. Open capsa there, from its menu."),
      others.length > 0 && [h("h2", {}, "From your other computers"), ...others.map((one) => otherCard(one, toDo.local))]);
  });
}

// What would keep backups from being made, or problems from being seen.
function warnings(here, toDo, node) {
  const active = here.folders.some(({ state }) => state !== "stopped");
  const warning = (text, label, work) => h("div", { class: "sheet heed" }, draw("warning"), h("p", {}, text), label && button(label, doing(work)));
  return [
    here.changes !== "" && warning(`${here.changes} If you did not mean that, restore the folder from an earlier day.`, "That was intended", () => followRemedy({ action: "acknowledge" })),
    here.lost_catalogs !== "" && warning(`${here.lost_catalogs} If a disk or a bucket has the missing backups, add it below.`, "Accept the loss", () => followRemedy({ action: "acknowledge", arguments: ["--lost-catalogs"] })),
    active && !here.unattended && warning("Backups will stop when your keys lock.", "Let capsa unlock my keys …", allowUnattended),
    active && !toDo.starts_alone && (toDo.can_start_alone ? warning("Backups are made only while capsa runs.", "Start with this computer", () => call("POST", "/service", { node }))
      : warning("Backups are made only while capsa runs. Open it whenever you start this computer.")),
  ];
}

const jobCard = (job) => sheet("again", `Restore of ${job.key}`, jobLines(job));
const placeOf = (place, backup) => h("p", { class: "quiet" }, place, backup.last && backup.size !== null && ` · ${size(backup.size)}`);
const lastOf = ({ last, files }) => (last ? h("span", { title: dayAndTime(last) }, `Last stored ${ago(last)}: ${count(files, "file")}.`) : "Not stored yet.");
const waysBack = (key, local, home) => [
  h("a", { class: "button", href: pastHash(`${key}/`), "aria-label": `Earlier days of ${key}` }, draw("clock"), "Earlier days"),
  local && button("Restore …", doing(() => openRestore(key, { home })), { picture: "again", "aria-label": `Restore … ${key}` }),
];

// A backup that was started in a terminal may have no schedule; it has a card while it runs.
const folderCards = ({ folders, running }) => [
  ...running.filter(({ key }) => !folders.some((one) => one.key === key)).map((one) => sheet("folder", one.key, progressLines(one))),
  ...folders.map((one, index) => card(one, index, folders, running.find(({ key }) => key === one.key))),
];

function card(backup, index, all, progress) {
  const { key, folder: path, state } = backup;
  const act = (label, work, options) => button(label, doing(work), { "aria-label": `${label}: ${key}`, ...options });
  const stop = async () => await ask(`Stop backing up ${key}?`, "The stored files and their snapshots are kept. The folder on this computer is not touched.", "Stop", { danger: true }) && call("POST", "/local/backups/stop", { path });
  const now = { idle: `Backed up ${backup.schedule}.`, waiting: "The backup starts in a moment.", running: "Working on it now. You may close this page.", stopped: "The backup is stopped." }[state];
  return sheet("folder", h("a", { href: hashOf(`${key}/`) }, key), placeOf(path, backup),
    h("p", {}, lastOf(backup), ` ${now}`),
    progress && progressLines(progress),
    backup.problem !== "" && state !== "stopped" && h("p", { class: "bad" }, backup.problem),
    runsChart(backup),
    h("p", { class: "note" }, backup.keeps === all[index - 1]?.keeps ? `Deleted files stay as long as in ${all[index - 1].key}.` : backup.keeps),
    h("p", { class: "actions" },
      state === "stopped" ? act("Resume", () => add(path)) : act("Back up now", () => call("POST", "/local/backups/run", { key }), { picture: "upload", disabled: state !== "idle" }),
      backup.excludes_too_much && h("a", { class: "button", href: "#/space/" }, "Check the exclusions"),
      backup.last && waysBack(key, true, true), state !== "stopped" && act("Stop …", stop, { look: "plain" })));
}

const otherCard = (backup, local) => sheet("folder", h("a", { href: hashOf(`${backup.key}/`) }, backup.key), placeOf(`on “${backup.computer}”`, backup),
  h("p", {}, lastOf(backup)), backup.problem !== "" && h("p", { class: "bad" }, "Its backup failed or is overdue. Open capsa on that computer."), backup.last && h("p", { class: "actions" }, waysBack(backup.key, local, false)));

export async function chooseBackup() {
  const path = await chooseLocal("Back up a folder", "Back up this folder");
  if (path) await add(path);
}

function adding({ folders, offered, keeps, notifications }) {
  return sheet("plus", folders.length ? "Back up another folder" : "Back up a folder of this computer",
    h("p", {}, "capsa makes an encrypted, incremental backup now and every hour. ", notifications ? "If a problem persists, you get a desktop notification." : "This desktop cannot show notifications from capsa, so check this page regularly."),
    !folders.some((one) => one.keeps === keeps) && h("p", { class: "note" }, keeps),
    h("p", { class: "actions" }, offered.map((path) => button(`Back up ${localName(path)}`, doing(() => add(path)), { look: "primary", title: path })),
      button("Choose a folder …", doing(chooseBackup), { look: offered.length ? "" : "primary" })));
}

const askWhatToKeep = (warning) => askForm("This folder has earlier backups", "Back it up", ({ keep }) => ({ keep_all: keep === "all" }),
  h("p", {}, warning),
  choice("radio", "keep", "Forget these snapshots", "Later backups are thinned out by the same rules.", { value: "rules", required: true }),
  choice("radio", "keep", "Keep all snapshots instead", "The backup then takes more and more space.", { value: "all" }));

async function add(path) {
  if (!(await call("GET", "/local/backups")).unattended && !await allowUnattended()) return;
  const { warning } = await call("POST", "/local/backups/preview", { path });
  const keeping = warning ? await askWhatToKeep(warning) : {};
  if (!keeping) return;
  const begun = await call("POST", "/local/backups", { path, ...keeping });
  if (begun.warnings.length) notify(begun.warnings.join(" "), { seconds: 20 });
}
