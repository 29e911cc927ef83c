// The entries of a folder, in the requested order. A hundred thousand entries are added and sorted in batches, so that
// the web UI stays responsive.

import { count } from "./format.js";

const BATCH = 1000;
const collator = new Intl.Collator(undefined, { numeric: true, sensitivity: "base" });
const byName = (one, other) => collator.compare(one.name, other.name) || (one.key < other.key ? -1 : Number(one.key > other.key));
const ORDERS = {
  name: byName,
  size: (one, other) => one.size - other.size || byName(one, other),
  time: (one, other) => one.time - other.time || byName(one, other),
  copies: (one, other) => (one.copies?.durable ?? 0) - (other.copies?.durable ?? 0) || byName(one, other),
};

// An entry of a listing: a file, or a folder, whose key ends with a slash.
export function entryOf(file) {
  const { key, kind, size, media_type: type, mtime, copies, offloaded, safe_on_targets, version } = file;
  const folder = kind === "folder";
  return { key: folder ? `${key}/` : key, name: key.slice(key.lastIndexOf("/") + 1), folder, empty: folder, size, type, time: new Date(mtime).getTime(), copies, offloaded, safe_on_targets, version };
}

export const folderOf = (key) => ({ key, name: bare(key).slice(parentOf(key).length), folder: true, size: 0, time: 0 });

export const bare = (key) => (key.endsWith("/") ? key.slice(0, -1) : key);
export const parentOf = (key) => key.slice(0, bare(key).lastIndexOf("/") + 1);
export const nameOf = (entries) => (entries.length === 1 ? entries[0].name : count(entries.length, entries.some(({ folder }) => folder) ? "item" : "file"));

export class Entries {
  constructor(order = "name", down = false) {
    this.all = [];
    this.keys = new Map();
    this.setOrder(order, down);
  }

  setOrder(order, down) {
    Object.assign(this, { order, down });
    const compare = ORDERS[order];
    const sign = down ? -1 : 1;
    this.compare = (one, other) => Number(other.folder) - Number(one.folder) || sign * compare(one, other);
  }

  // Add entries; one with the same key is replaced.
  add(batch) {
    this.remove(batch.filter((entry) => !entry.folder).map((entry) => entry.key));
    const fresh = batch.filter((entry) => !this.keys.has(entry.key) && this.keys.set(entry.key, entry));
    this.all = merge(this.all, fresh.sort(this.compare), this.compare);
  }

  remove(keys) {
    const gone = new Set(keys.filter((key) => this.keys.delete(key)));
    if (gone.size) this.all = this.all.filter((entry) => !gone.has(entry.key));
  }

  // Sort anew a batch at a time; a later call ends an earlier one.
  async sort(order, down) {
    const all = this.all;
    this.setOrder(order, down);
    const sorting = (this.sorting = {});
    let sorted = [];
    for (let start = 0; start < all.length; start += BATCH) {
      sorted = merge(sorted, all.slice(start, start + BATCH).sort(this.compare), this.compare);
      await pause();
      if (this.sorting !== sorting) return;
    }
    if (this.all !== all) { // some came or went meanwhile
      const before = new Set(sorted);
      const late = this.all.filter((entry) => !before.has(entry));
      sorted = merge(sorted.filter((entry) => this.keys.get(entry.key) === entry), late.sort(this.compare), this.compare);
    }
    this.all = sorted;
  }

  indexOf(key) {
    return this.keys.has(key) ? this.all.findIndex((entry) => entry.key === key) : -1;
  }
}

export const pause = () => new Promise((resolve) => setTimeout(resolve));

// Merge a few sorted entries into many.
function merge(many, few, compare) {
  if (!many.length || !few.length) return many.length ? many : few;
  const merged = [];
  let from = 0;
  for (const entry of few) {
    let low = from;
    let high = many.length;
    if (compare(many[high - 1], entry) < 0) low = high; // as nearly always: listings come in order
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compare(many[middle], entry) < 0) low = middle + 1;
      else high = middle;
    }
    for (; from < low; from++) merged.push(many[from]);
    merged.push(entry);
  }
  for (; from < many.length; from++) merged.push(many[from]);
  return merged;
}
