// What the browser remembers of uploads, so that they can continue after the tab was closed or reloaded.

const LOCK = "capsa uploads";

const opened = new Promise((resolve) => {
  try {
    const opening = indexedDB.open("capsa", 1);
    opening.onupgradeneeded = () => opening.result.createObjectStore("uploads", { keyPath: "key" });
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = () => resolve(null);
  } catch { // a private window may have none: then uploads end with the page
    resolve(null);
  }
});

async function change(act) {
  const store = (await opened)?.transaction("uploads", "readwrite").objectStore("uploads");
  if (store) act(store);
}

export const remember = (uploads) => change((store) => {
  for (const { key, size, modified, handle, path } of uploads) if (modified !== undefined) store.put({ key, size, modified, handle, path });
});

// Those of one request are forgotten together: thousands of transactions would take longer than the uploads.
let gone = [];

export function forget(uploads) {
  if (!gone.length && uploads.length) queueMicrotask(() => {
    const keys = gone;
    gone = [];
    change((store) => keys.forEach((key) => store.delete(key)));
  });
  for (const { key } of uploads) gone.push(key);
}

// Let other windows know that uploads are going on here; returns what ends that.
export function hold() {
  let end;
  const done = new Promise((resolve) => { end = resolve; });
  navigator.locks?.request(LOCK, { mode: "shared" }, () => done);
  return end;
}

// The uploads that were not complete when the page was left, unless another window is busy with them.
export async function unfinished() {
  const database = await opened;
  const locks = await navigator.locks?.query();
  if (!database || locks?.held.some(({ name }) => name === LOCK)) return [];
  return new Promise((resolve) => {
    const asked = database.transaction("uploads").objectStore("uploads").getAll();
    asked.onsuccess = () => resolve(asked.result);
    asked.onerror = () => resolve([]);
  });
}
