// Collect the files and folders that the user drops or chooses, including empty ones, and give them their stored paths.

import { backupAround } from "./backed_up_folders.js";
import { h, notify, notifyProblem } from "./dom.js";
import { queue } from "./upload_queue.js";

const SLOW_MS = 300;
const HIDDEN = new Set([".DS_Store", "Thumbs.db", "desktop.ini"]);

async function enqueue(found) {
  const wanted = found.filter(({ key }) => !HIDDEN.has(key.slice(key.lastIndexOf("/") + 1)));
  const backup = await backupAround(wanted.map(({ key }) => key)).catch(() => null); // if the node is away, the upload says so
  if (backup) notifyProblem(new Error(`Nothing was uploaded, because ${backup.key} is the backup of a folder on ${backup.where}. Put the files into that folder on the disk, or upload them to another folder.`));
  else if (wanted.length) queue.add(wanted);
}

const chosen = (prefix, files) => enqueue([...files].map((file) => ({ key: prefix + (file.webkitRelativePath || file.name), file })));

// Ask for files by the browser's own dialog; handles allow to go on after a reload without asking again.
export async function chooseFiles(prefix) {
  if (!window.showOpenFilePicker) return pick(prefix, { multiple: true });
  const handles = await given(() => showOpenFilePicker({ multiple: true }));
  enqueue(await Promise.all(handles.map(async (handle) => ({ key: prefix + handle.name, file: await handle.getFile(), handle }))));
}

// The newer way by handles leaves out files with names such as `a\b` or `x.lnk`, and does not say so.
export const chooseFolder = (prefix) => pick(prefix, { webkitdirectory: true });

async function given(ask) {
  try {
    return await ask();
  } catch (error) {
    if (error.name !== "AbortError") notifyProblem(error);
    return [];
  }
}

function pick(prefix, attributes) {
  const input = h("input", { type: "file", ...attributes, onchange: () => chosen(prefix, input.files) });
  input.click();
}

// Files below a folder are known by its handle and their `path` in it.
async function walk(entry, prefix, handle, path, found) {
  const key = prefix + entry.name;
  if (entry.isFile) {
    found.push({ key, file: await new Promise((resolve, reject) => entry.file(resolve, reject)), handle, path });
    return;
  }
  const reader = entry.createReader();
  const before = found.length;
  for (;;) { // it gives a hundred at a time
    const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (!some.length) break;
    for (const inner of some) await walk(inner, `${key}/`, handle, [...path, inner.name], found);
  }
  if (found.length === before) found.push({ key });
}

async function dropped(items, prefix) {
  // All must be asked for at once: what was dropped is gone after the event.
  const things = [...items].filter((item) => item.kind === "file").map((item) =>
    ({ handle: item.getAsFileSystemHandle?.().catch(() => null), entry: item.webkitGetAsEntry(), file: item.getAsFile() }));
  const found = [];
  let end = () => {};
  const slow = setTimeout(() => { end = notify("Looking through the folder …", { seconds: 3600 }); }, SLOW_MS);
  try {
    for (const { handle, entry, file } of things) {
      if (entry) await walk(entry, prefix, await handle, [], found);
      else if (file) found.push({ key: prefix + file.name, file });
    }
  } finally {
    clearTimeout(slow);
    end();
  }
  enqueue(found);
}

async function fileAt(handle, path) {
  if (!path?.length) return handle.getFile();
  for (const name of path.slice(0, -1)) handle = await handle.getDirectoryHandle(name);
  return (await handle.getFileHandle(path.at(-1))).getFile();
}

// Take files that are dropped anywhere on the page; `folder()` says where they belong.
export function takeDrops(folder) {
  const veil = h("div", { class: "veil", hidden: true }, h("p", {}));
  document.body.append(veil);
  let depth = 0;
  const has = (event) => event.dataTransfer?.types.includes("Files");
  const leave = () => { depth = 0; veil.hidden = true; };
  addEventListener("dragenter", (event) => {
    if (!has(event)) return;
    depth += 1;
    if (!veil.hidden) return;
    veil.hidden = false;
    veil.firstChild.textContent = `Drop to store in ${folder() ? folder().slice(0, -1) : "Files"}`;
    backupAround([folder()]).then((backup) => {
      if (backup) veil.firstChild.textContent = `${backup.key} is a backup. Put the files into its folder on ${backup.where} instead.`;
    }, () => {});
  });
  addEventListener("dragleave", (event) => { if (has(event) && --depth <= 0) leave(); });
  addEventListener("dragover", (event) => has(event) && event.preventDefault());
  addEventListener("drop", (event) => {
    if (!has(event)) return;
    event.preventDefault();
    leave();
    dropped(event.dataTransfer.items, folder()).catch(notifyProblem);
  });
  addEventListener("paste", (event) => {
    if (event.clipboardData?.files.length) chosen(folder(), event.clipboardData.files);
  });
}

// Go on with uploads that were interrupted: by the handles that the browser kept, else by choosing the files again.
export async function goOn(records) {
  const found = [];
  const missing = [];
  for (const { key, size, modified, handle, path } of records) {
    const allowed = handle && (await handle.requestPermission({ mode: "read" }).catch(() => "")) === "granted";
    const file = allowed && (await fileAt(handle, path).catch(() => null));
    if (file) found.push({ key, file, handle, path });
    else missing.push({ key, size, modified });
  }
  if (found.length) enqueue(found);
  if (!missing.length) return;
  const input = h("input", { type: "file", multiple: true, "aria-label": "The interrupted files", onchange: () => {
    const again = [...input.files].flatMap((file) => missing.filter(({ key, size }) => key.endsWith(file.name) && size === file.size).slice(0, 1).map(({ key }) => ({ key, file })));
    if (again.length) enqueue(again);
    else notifyProblem(new Error("These are not the files whose upload was interrupted."));
    input.remove();
  } });
  input.hidden = true;
  document.body.append(input); // so that a test can find it
  input.click();
}
