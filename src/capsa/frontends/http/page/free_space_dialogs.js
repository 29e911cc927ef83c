// The dialogs that free space. Each says what would be lost, and the node deletes only what the person has seen there.

import { call } from "./api.js";
import { ask, askForm, button, choice, h, meanwhile, notify, openDialog } from "./dom.js";
import { count, dayAndTime, list, size } from "./format.js";
import { lossLines } from "./loss_estimate.js";

const SPACE = "/local/space";
const NOUNS = { excluded: "excluded files", deleted: "deleted files", older: "earlier versions" };
const CHANGED = "Nothing was deleted, because the backup has changed since you were asked. Please check this again.";

// Ask whether to delete. "Cancel" has the focus, so that a second press of Enter deletes nothing.
function askToDelete({ title, label, content }, hasChanged) {
  return new Promise((resolve) => {
    const agree = () => {
      resolve(true);
      dialog.close();
    };
    const dialog = openDialog(title, hasChanged && h("p", { class: "warn", role: "alert" }, CHANGED), ...content,
      h("footer", {}, button("Cancel", () => dialog.close(), { autofocus: true }), button(label, agree, { look: "danger" })));
    dialog.addEventListener("close", () => resolve(false));
  });
}

// Show the preview of a deletion, and carry it out if the person agrees; ask again if the preview is out of date by then.
// `describe` turns the preview into the question, or into null if there is nothing to delete. Returns `{ outcome }`, or
// null if nothing was deleted.
async function confirmAndDelete(path, request, describe) {
  for (let hasChanged = false; ; hasChanged = true) {
    const preview = await meanwhile("Checking what would be lost …", call("POST", `${SPACE}/${path}/preview`, request));
    const question = describe(preview);
    if (!question || !await askToDelete(question, hasChanged)) return null;
    try {
      return { outcome: await meanwhile("Working on it …", call("POST", `${SPACE}/${path}`, { ...request, fingerprint: preview.fingerprint })) };
    } catch (problem) {
      if (problem.kind !== "changed") throw problem;
    }
  }
}

const paragraph = (text) => h("p", {}, text);
const warning = (text) => h("p", { class: "bad" }, text);
const snapshotName = ({ created, name }) => (name ? `${dayAndTime(created)} (“${name}”)` : dayAndTime(created));

// Name some of `total` paths.
function someOf(paths, total) {
  return paths.join(", ") + (total > paths.length ? " and others" : "");
}

function versionList({ largest, versions }) {
  const rows = largest.map((one) => h("li", {}, h("span", {}, one.key), h("span", { class: "quiet" }, size(one.size))));
  if (versions > largest.length) rows.push(h("li", { class: "quiet" }, `and ${count(versions - largest.length, "smaller version")}`));
  return h("ul", { class: "sized", tabindex: 0, "aria-label": "Versions to delete" }, rows);
}

function lossOfVersions(preview) {
  if (preview.versions === 0) return [paragraph("No stored file is lost, so this frees hardly any space.")];
  return [
    paragraph(`This moves ${count(preview.versions, "stored version")} to the bin, and frees up to ${size(preview.size)} once the bin is emptied:`),
    versionList(preview),
    preview.not_on_disk > 0 && warning(`The folder on your disk no longer has ${preview.not_on_disk} of these files, so no copy will remain.`),
  ];
}

function lossOfSnapshots({ snapshots, forgets }) {
  if (snapshots.length === 0) return null;
  if (!forgets) return paragraph(`The files are removed from ${count(snapshots.length, "earlier snapshot")}, and cannot be restored from Earlier days any more.`);
  const oldest = snapshotName(snapshots[0]);
  if (snapshots.length === 1) return paragraph(`This forgets the snapshot of ${oldest}, so the folder can no longer be restored as it was then.`);
  return paragraph(`This forgets ${count(snapshots.length, "snapshot")}, so the folder can no longer be restored as it was at their times. The oldest is from ${oldest}, and the newest from ${snapshotName(snapshots.at(-1))}.`);
}

// Remove a folder's excluded files, deleted files or earlier versions, and then offer to empty the bin of `place`.
export async function removeFiles({ use, name }, place) {
  const done = await confirmAndDelete("files", { use, key: name }, (preview) => {
    if (preview.versions === 0) {
      notify(`${name} has no ${NOUNS[use]} that can be freed.`);
      return null;
    }
    const content = [
      ...lossOfVersions(preview),
      lossOfSnapshots(preview),
      use === "excluded" && paragraph("The files on your disk are not touched, but will have no backup."),
    ];
    return { title: `Remove the ${NOUNS[use]} from the backup of ${name}?`, label: "Move to the bin", content };
  });
  if (!done) return;
  const { removed, staying } = done.outcome;
  if (staying > 0) {
    const advice = "Connect all disks or switch on the other computers, and back up. If that backup does not fit, exclude its new files for now.";
    notify(`${count(staying, "version stays", "versions stay")}, because no newer backup has as many intact copies yet. ${advice}`, { kind: "bad", seconds: 60 });
  }
  if (removed > 0) await reclaimSpace(place);
}

function chooseSnapshots(key, snapshots) {
  const boxes = snapshots.map((one) => h("li", {},
    choice("checkbox", one.id, snapshotName(one), `${count(one.files, "file")}, ${size(one.size)}`)));
  function selectAll({ target }) {
    for (const box of target.form.querySelectorAll("input")) box.checked = true;
    target.form.dispatchEvent(new Event("input"));
  }
  function chosenIds(values) {
    if (Object.keys(values).length === 0) throw new Error("Choose at least one snapshot.");
    return Object.keys(values);
  }
  return askForm(`Forget snapshots of ${key}`, "Continue", chosenIds,
    paragraph("The newest snapshot always stays. Snapshots share their unchanged files, so the next step shows how much space you gain."),
    h("ul", { class: "sized" }, boxes),
    button("Select all", selectAll));
}

// Let the person choose earlier snapshots of a folder, forget them, and then offer to empty the bin of `place`.
export async function forgetSnapshots(key, place) {
  const { snapshots } = await meanwhile("Listing the snapshots …", call("GET", `${SPACE}/snapshots?${new URLSearchParams({ key })}`));
  if (snapshots.length === 0) {
    notify(`${key} has no earlier snapshot that can be forgotten here. The newest snapshot stays, and so do those that are pinned, shared, being restored or from another computer.`, { seconds: 20 });
    return;
  }
  const ids = await chooseSnapshots(key, snapshots);
  if (!ids) return;
  const done = await confirmAndDelete("snapshots", { key, ids }, (preview) => ({
    title: `Forget ${count(ids.length, "snapshot")} of ${key}?`,
    label: "Forget",
    content: [
      lossOfSnapshots(preview),
      ...lossOfVersions(preview),
      preview.loses_last_complete && warning("None of the remaining snapshots has all its copies yet. You may be giving up the only complete backup on your disk or at another member."),
    ],
  }));
  if (done) await reclaimSpace(place);
}

// Removed data keeps its space until the bin is emptied, so that is the next step.
async function reclaimSpace(place) {
  if (place.kind === "holders") {
    notify("The data is in the bin now. The space at the other members returns when their bins expire, or when they empty them.", { seconds: 20 });
    return;
  }
  if (place.kind === "computer") {
    // A failure does not end the work, because emptying the bin may free the space that compaction needs.
    await meanwhile("Compacting …", call("POST", `${SPACE}/compact`)).catch((problem) => notify(`The packs were not compacted: ${problem.message}`));
  }
  if (!await emptyBin(place)) notify("The data is in the bin, and keeps its space until you empty the bin or it expires.", { seconds: 20 });
}

// Empty the bin of a target, or else that of this computer. Returns whether the person has agreed.
export function emptyBin(place) {
  return place.kind === "target" ? emptyTargetBin(place.names[0]) : emptyLocalBin();
}

async function emptyTargetBin(name) {
  return Boolean(await confirmAndDelete("target-bin", { name }, ({ contents }) => ({
    title: `Empty the bin of ${name}?`,
    label: "Delete permanently",
    content: [
      paragraph(`This permanently deletes up to ${size(contents.bytes)} from ${name}: this computer's removed files, earlier versions and forgotten snapshots. capsa then updates ${name}.`),
      contents.files > 0 && paragraph(`It deletes ${count(contents.files, "removed file")}: ${someOf(contents.names, contents.files)}.`),
      contents.only_there > 0 && warning(`This computer's bin does not have ${contents.only_there} of these files.`),
      contents.dropped > 0 && warning(`That includes ${count(contents.dropped, "file")} of the last backup on ${name} that you have since removed, or renamed and changed: ${someOf(contents.dropped_names, contents.dropped)}. A renamed file has no copy on ${name} until an update has finished.`),
      paragraph("This cannot be undone."),
    ],
  })));
}

async function emptyLocalBin() {
  const done = await confirmAndDelete("bin", {}, (preview) => {
    const losses = preview.loss ? lossLines(preview.loss, "removed file") : ["Your removed files could not be checked for other copies."];
    const content = [
      paragraph(`This permanently deletes ${size(preview.size)} from this computer: everything in its bin, also what you have removed earlier.`),
      losses.length > 0 && warning(losses.join(" ")),
      losses.length > 0 && preview.targets.length > 0 && paragraph(`Backup disks are not counted: the bin on ${list(preview.targets)} may still have these files.`),
      preview.members.length > 0 && warning(`This also deletes the removed files of these members from this computer: ${list(preview.members)}.`),
      paragraph("Interrupted uploads start again from the beginning. This cannot be undone."),
    ];
    return { title: "Empty the bin of this computer?", label: "Delete permanently", content };
  });
  if (!done) return false;
  const { freed, left } = done.outcome;
  const sentences = [
    freed > 0 ? `Freed ${size(freed)} on this computer.` : "No disk space was freed yet.",
    left > 0 && "The node continues to delete the rest, or waits until other members confirm its clock.",
  ];
  notify(sentences.filter(Boolean).join(" "), { seconds: 20 });
  return true;
}

export async function compactPacks(place) {
  const text = "capsa stores small files together in packs. Compacting copies the files that are still needed into new packs, and moves the old packs to the bin.";
  if (!await ask("Compact the packs?", text, "Compact")) return;
  const { rewritten } = await meanwhile("Compacting …", call("POST", `${SPACE}/compact`));
  if (rewritten === 0) notify("No pack could be compacted now.");
  else if (place.kind !== "holders") await emptyBin(place);
}

export async function deleteLocalCopy({ name }) {
  const content = [paragraph("capsa deletes its encrypted copy from this computer as far as the other copies are verified, and later backups keep none. Restoring then needs a backup disk or another computer. Your original files are not touched.")];
  if (!await askToDelete({ title: `Delete the local copy of ${name}?`, label: "Delete the local copy", content }, false)) return;
  const { staying, warnings } = await meanwhile("Verifying the other copies …", call("POST", `${SPACE}/local-copy`, { key: name }));
  for (const text of warnings) notify(text, { kind: "bad", seconds: 60 });
  if (staying === 0) notify(`${name} has no local copy any more.`);
  else notify(`Up to ${size(staying)} of ${name} stay on this computer until the other copies are verified. Connect all disks or switch on the other computers, and back up.`, { kind: "bad", seconds: 60 });
}

// capsa refuses a backup whose exclusions leave nearly no files, until the person has confirmed that they are right.
export function confirmExclusions(key) {
  return confirmAndDelete("exclusions/confirm", { key }, ({ gone, deleted, changed }) => ({
    title: `Back up only what is left of ${key}?`,
    label: "Back up what is left",
    content: [
      paragraph(`The new snapshot will no longer have ${count(gone, "file")}, which is nearly all of the folder. capsa will not warn you of this change.`),
      deleted > 0 && warning(`${deleted} of these files are not just excluded: they are no longer on your disk.`),
      changed > 0 && warning(`The content of ${count(changed, "other file")} has changed.`),
    ],
  }));
}
