// Replace a lost computer: choose which computer this one replaces, and restore its folders. The node does the work and
// tracks the progress, so a reload loses nothing.

import { call, recentStatus } from "./api.js";
import { ask, button, h, notify, notifyProblem } from "./dom.js";
import { chooseLocal } from "./folder_dialog.js";
import { ago, count, dayAndTime, size } from "./format.js";
import { icon as draw } from "./icons.js";
import { lossLines } from "./loss_estimate.js";
import { allowUnattended } from "./passphrase.js";
import { waitLines } from "./restore.js";
import { openTheft } from "./revoke.js";

export const title = "Recover";
export const icon = "again";
export const hidden = true;

const EVERY_MS = 1000;
const OFFER_EVERY_MS = 15000;
const BEGUN = "homecoming"; // in the browser's storage, from "I lost my computer" until the person is done

const changed = () => dispatchEvent(new Event("capsa:changed"));
const isUnreplaced = (state) => state === "elsewhere" || state === "stopped";
const isActive = (job) => job?.state === "waiting" || job?.state === "running";

// Whether this computer's recovery is unfinished: no computer is replaced yet, or folders wait to be restored.
export async function isRecovering() {
  const { backups = [] } = await recentStatus().catch(() => ({}));
  return location.hash.startsWith("#/homecoming") || Boolean(localStorage.getItem(BEGUN)) || backups.some(({ state }) => state === "paused");
}

// Keep the way here in `place`, while a folder is not backed up since its computer was lost.
export function showOffer(place) {
  let shown = "";
  async function look() {
    const { backups = [] } = document.hidden ? {} : await recentStatus().catch(() => ({}));
    const left = backups.filter(({ state }) => state === "paused" || state === "stopped");
    const text = location.hash.startsWith("#/homecoming") ? ""
      : left.length ? `${left.length === 1 ? `The folder ${left[0].key} is` : `${count(left.length, "folder")} are`} not back on this computer yet.`
      : localStorage.getItem(BEGUN) || backups.some(({ restored, schedule }) => restored && schedule) ? "You have not said yet which computer was lost." : "";
    if (text !== shown) place.replaceChildren(...(text ? [h("div", { class: "sheet actions" }, text, h("a", { class: "button primary", href: "#/homecoming/" }, "Restore my folders …"))] : []));
    shown = text;
  }
  for (const event of ["hashchange", "capsa:changed", "visibilitychange"]) addEventListener(event, look);
  setInterval(look, OFFER_EVERY_MS);
  look();
}

export async function show(_place, main) {
  const computers = step("Say which computer was lost");
  const folders = step("Restore your folders");
  const bars = new Map();
  let jobs = new Map();
  let timer = 0;
  let ended = false;

  async function look() {
    const { computers: others } = await call("GET", "/replaceable"); // first, since it has the node hear all members
    const { restorations } = await call("GET", "/restorations"); // before the folders, so that none is done and still paused
    const [backups, { members }, { owner, node }, here] = await Promise.all([call("GET", "/backups"), call("GET", "/members?revoked=true"), call("GET", "/status"), call("GET", "/local/backups").catch(() => null)]);
    const me = members.find((one) => one.owner === owner);
    const before = me.devices.filter(({ successor }) => successor === node).map(({ name }) => `“${name}”`);
    jobs = new Map(restorations.map((job) => [job.key, job]));
    // A key may be listed twice, as while it is resumed: the newest paused one counts.
    const listed = [...backups.folders.filter(({ state }) => state === "paused"), ...backups.folders.filter(({ key, state }) => state === "here" && jobs.has(key))];
    const own = listed.filter((folder) => listed.find(({ key }) => key === folder.key) === folder);
    const left = own.filter((folder) => folder.state === "paused" || isActive(jobs.get(folder.key)));
    // A folder without a schedule is listed no longer once it is back.
    const unscheduled = restorations.filter((job) => job.progress && !isActive(job) && !backups.folders.some(({ key }) => key === job.key));
    const onlyRestored = backups.folders.filter(({ key, state }) => isUnreplaced(state) && jobs.has(key) && !own.some((one) => one.key === key));
    const replaced = before.length > 0 || !others.length;
    if (replaced) localStorage.removeItem(BEGUN);
    computers.fill(replaced, h("p", {}, before.length ? `This computer replaces ${before.join(" and ")}.`
      : others.length ? "This computer takes its place: it looks after its files, and takes over its backups." : "No computer of yours is left to replace."),
      h("ul", { class: "items" }, others.map((one) => computerRow(one, backups.folders.filter(({ device }) => device === one.node), me.leads, again, act))));
    const ready = left.filter((folder) => !folder.refusal && !isActive(jobs.get(folder.key)));
    folders.fill(replaced && !left.length,
      h("p", {}, left.length ? "Each comes back as it was at its last whole backup, and is then backed up as before. No file on this computer is overwritten."
        : [...own, ...unscheduled].some(({ key }) => jobs.get(key)?.problem) ? "Your folders are back, except as noted below." : own.length || unscheduled.length ? "Your folders are back." : replaced ? "No folder is waiting to be restored. Everything that you have stored is under Files." : onlyRestored.length ? "They are backed up from here only after you have replaced their computer." : "They appear here next."),
      h("ul", { class: "items" }, [...own, ...onlyRestored].map(folderRow), unscheduled.map(unscheduledRow)),
      ready.length > 0 && h("p", {}, button("Restore my folders", () => act(ready, "/restorations", { wait: true }), { look: "primary", picture: "download" })),
      here && !here.unattended && own.length > left.length && h("p", { class: "actions" },
        "A backup needs your keys, and they lock again soon.", button("Let capsa unlock them …", () => allowUnattended().then(again, notifyProblem), { picture: "lock" })),
      Object.entries(backups.on_problem).map(([name, command]) =>
        h("p", { class: "note" }, `When something was wrong, “${name}” ran `, h("span", { class: "mono" }, command.join(" ")), ". To run it here, set it as on_problem in capsa.toml.")));
    follow();
  }

  const again = () => { changed(); return look().catch(notifyProblem); };

  async function act(some, path, more = {}) {
    for (const one of main.querySelectorAll("button")) one.disabled = true;
    for (const { key } of some) await call("POST", path, { key, ...more }).then((done) => done?.notes.forEach((note) => notify(note, { seconds: 60 })), notifyProblem);
    await again();
  }

  function folderRow(folder) {
    const job = jobs.get(folder.key);
    const lines = [
      h("p", {}, h("strong", {}, folder.key), " → ", h("span", { class: "mono" }, job?.progress?.folder || folder.target)),
      h("p", { class: "quiet" }, `${count(folder.files, "file")}, ${size(folder.size)}`, folder.last && `, as on ${dayAndTime(folder.last)}`),
      folder.warning && !job?.notes.length ? [h("p", { class: "bad", role: "alert" }, folder.warning)] : [],
      (job?.notes ?? []).map((note) => h("p", { class: "note" }, note)),
    ].flat();
    if (job?.waiting_for.length) return h("li", {}, lines, waitLines(job));
    if (isActive(job)) {
      bars.set(folder.key, [h("progress", { "aria-label": folder.key }), h("p", { class: "quiet" })]);
      return h("li", {}, lines, bars.get(folder.key));
    }
    if (isUnreplaced(folder.state)) return h("li", {}, lines, job.problem ? h("p", { class: "bad", role: "alert" }, job.problem) : h("p", { class: "good" }, "It is back, but is not backed up here."));
    if (folder.state === "here" && job?.problem) return h("li", {}, lines, h("p", { class: "bad", role: "alert" }, job.problem), h("p", {}, `The folder is backed up ${folder.schedule}.`));
    if (folder.state === "here") return h("li", {}, lines, h("p", { class: "good" }, `It is back, and is backed up ${folder.schedule}.`));
    const problem = job?.problem || folder.refusal;
    const confirmed = (question, text, label, path, more) => button(`${label} …`, async () => await ask(question, text, label, { danger: true }) && act([folder], path, more), { look: "plain" });
    return h("li", {}, lines, problem ? h("p", { class: "bad", role: "alert" }, problem) : null, h("p", { class: "actions" },
      button("Another place …", async () => {
        const into = await chooseLocal(`Restore ${folder.key} into`, "Restore here");
        if (into) await act([folder], "/local/backups/relocate", { into, wait: true });
      }, { look: "plain" }),
      job && button("Restore without waiting", () => act([folder], "/restorations"), { look: "plain" }),
      job?.progress && confirmed("Continue although files are missing?", "The folder is backed up as it is on this computer. If members are off, wait for them instead, and try again.", "Continue without them", "/backups/resume", { anyway: true }),
      confirmed(`Stop backing up ${folder.key}?`, "What is stored stays under Files. The folder is not restored to this computer.", "Do not restore it", "/backups/dismiss")));
  }

  // Show how far the folders are, until one of them is done.
  function follow() {
    clearTimeout(timer);
    const active = [...jobs.values()].filter(isActive);
    for (const { key, progress } of active.filter(({ key }) => bars.has(key))) {
      const [bar, text] = bars.get(key);
      text.textContent = progress ? `${progress.files.toLocaleString("en")} of ${count(progress.files_total, "file")}, ${size(progress.size)} of ${size(progress.size_total)}. You may close this page.` : "Waiting …";
      if (progress?.size_total) bar.value = progress.size / progress.size_total;
    }
    if (active.length && !ended) timer = setTimeout(async () => {
      const told = await call("GET", "/restorations").catch(() => null); // the sentence on top says if the node is away
      if (told) jobs = new Map(told.restorations.map((job) => [job.key, job]));
      if (active.every(({ key, waiting_for }) => isActive(jobs.get(key)) && `${waiting_for}` === `${jobs.get(key).waiting_for}`)) follow();
      else again();
    }, EVERY_MS);
  }

  await look();
  const recovered = sessionStorage.getItem("recovered"); // how old the disk was, and what is missing
  const failure = sessionStorage.getItem("recovery incomplete") ? h("p", { class: "bad", role: "alert" }, "The recovery is incomplete: some of your files are missing. You can restore the others.") : null;
  main.append(h("div", { class: "steps" }, h("h1", {}, "Welcome back"), failure, recovered && h("p", { class: "lead" }, recovered), h("ol", { class: "todo" }, computers.element, folders.element),
    h("p", { class: "actions" },
      h("a", { class: "button", href: "#/welcome/", onclick: () => localStorage.removeItem(BEGUN) }, "Finish setting up this computer"),
      h("a", { class: "button", href: "#/files/" }, "Go to your files"))));
  return () => { ended = true; clearTimeout(timer); };
}

const unscheduledRow = ({ key, progress, notes, problem }) => h("li", {},
  h("p", {}, h("strong", {}, key), " → ", h("span", { class: "mono" }, progress.folder)),
  notes.map((note) => h("p", { class: "note" }, note)),
  problem ? h("p", { class: "bad", role: "alert" }, problem) : h("p", { class: "good" }, "It is back."),
  h("p", {}, "It has no schedule. Add it under Backups to have it backed up regularly."));

function step(heading) {
  const element = h("li", {});
  const fill = (done, ...content) => {
    element.classList.toggle("done", done);
    element.replaceChildren(h("span", { class: "mark", "aria-hidden": "true" }, done && draw("check")), h("div", {}, h("h2", {}, heading), ...content));
  };
  return { element, fill };
}

function computerRow(computer, folders, leads, again, act) {
  const name = computer.name || "A computer without a name";
  const state = computer.revoked ? "revoked" : computer.answers ? "online" : computer.seen ? `last seen ${ago(computer.seen)}` : "offline";

  async function replace() {
    const { loss } = computer.revoked ? {} : await call("POST", "/revocations/preview", { id: computer.node });
    const text = ["It is permanently removed from the network. If you find it again, you must set it up again with your 24 words.", ...lossLines(loss)];
    if (!await ask(`Replace “${name}”?`, text.join(" "), "Replace it", { danger: true })) return;
    const { notes } = await call("POST", "/replacements", { id: computer.node });
    notes.forEach((note) => notify(note, { seconds: 60 }));
    await again();
  }

  async function onlyRestore() {
    const places = folders.map(({ key, target }) => `${key} goes to ${target}.`);
    const text = [...places, "No file is overwritten, and no schedule is resumed."].join(" ");
    if (await ask(`Restore the folders of “${name}”?`, text, "Restore them")) await act(folders, "/restorations", { device: computer.node, wait: true });
  }

  return h("li", {}, h("p", {}, h("strong", {}, name), h("span", { class: "quiet" }, ` · ${state} · ${[count(computer.files, "file"), ...folders.map(({ key }) => key)].join(" · ")}`)),
    h("p", { class: "actions" },
      (computer.revoked || !computer.answers) && button("This one replaces it …", ({ target }) => { target.disabled = true; replace().catch(notifyProblem).finally(() => { target.disabled = false; }); }, { "aria-label": `This one replaces it …: ${name}` }),
      folders.length > 0 && button("Only restore its folders …", onlyRestore, { "aria-label": `Only restore its folders …: ${name}` }),
      !computer.revoked && button("It was stolen …", () => openTheft(computer, name, leads, again), { look: "plain", "aria-label": `It was stolen …: ${name}` })));
}
