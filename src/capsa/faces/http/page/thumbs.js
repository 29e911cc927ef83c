// Small pictures of stored photos. The one that a camera put into its file is there after a short read; a sharper one is
// made from the whole file, where that is not large.

import { fileUrl } from "./api.js";
import { pause } from "./entries.js";

const AT_ONCE = 2;
const KEPT_MAX = 2000;
const HEAD = 128 * 1024;
const WHOLE_MAX = 25 * 1024 * 1024;
const WIDTH = 400;
const TURNS = { 3: 180, 6: 90, 8: 270 };

const made = new Map(); // by key and time: {url, turn, sharp}
const wanted = [];
let working = 0;

export const hasThumb = ({ type, size }) => Boolean(type?.startsWith("image/") && size);

// Call `show({url, turn})` with a small picture of an entry, and maybe again with a sharper one; `turn` is in degrees.
// Nothing is made for which `still()` is false when its turn comes.
export function thumb(entry, show, still) {
  const known = made.get(`${entry.key} ${entry.time}`);
  if (known) show(known);
  if (known?.sharp) return;
  wanted.push({ entry, show, still });
  work();
}

async function work() {
  if (working >= AT_ONCE) return;
  working += 1;
  await pause(); // until the rows are on the page
  for (let one = wanted.shift(); one; one = wanted.shift()) {
    if (!one.still()) continue;
    try {
      await make(one);
    } catch { /* the icon stays */ }
  }
  working -= 1;
}

async function make({ entry, show, still }) {
  const tell = (picture) => {
    const name = `${entry.key} ${entry.time}`;
    const old = made.get(name);
    made.delete(name);
    made.set(name, picture);
    if (still()) show(picture);
    if (old) URL.revokeObjectURL(old.url);
    if (made.size > KEPT_MAX) {
      const [first, { url }] = made.entries().next().value;
      URL.revokeObjectURL(url);
      made.delete(first);
    }
  };
  const url = fileUrl(entry.key);
  if (entry.type.startsWith("image/svg")) return tell({ url, turn: 0, sharp: true });
  if (entry.type === "image/jpeg" && entry.size > HEAD) {
    const head = await (await fetch(url, { headers: { range: `bytes=0-${HEAD - 1}` } })).arrayBuffer();
    const found = thumbIn(new DataView(head));
    if (found) tell({ url: URL.createObjectURL(new Blob([found.bytes], { type: "image/jpeg" })), turn: found.turn });
  }
  if (entry.size > WHOLE_MAX || entry.offloaded || !still()) return undefined;
  const bitmap = await createImageBitmap(await (await fetch(url)).blob(), { resizeWidth: WIDTH, resizeQuality: "medium" });
  const canvas = new OffscreenCanvas(bitmap.width, bitmap.height);
  canvas.getContext("2d").drawImage(bitmap, 0, 0);
  bitmap.close();
  return tell({ url: URL.createObjectURL(await canvas.convertToBlob({ type: "image/webp", quality: 0.8 })), turn: 0, sharp: true });
}

// Find the small picture in a JPEG's Exif part, which is a JPEG itself, and how the photo was held.
export function thumbIn(view) {
  for (let at = 2; at + 4 < view.byteLength && view.getUint8(at) === 0xff; at += 2 + view.getUint16(at + 2)) {
    if (view.getUint16(at) !== 0xffe1 || view.getUint32(at + 4) !== 0x45786966) continue; // "Exif"
    const end = Math.min(at + 2 + view.getUint16(at + 2), view.byteLength);
    for (let start = at + 10; start + 3 < end; start++) {
      if (view.getUint16(start) === 0xffd8 && view.getUint8(start + 2) === 0xff) {
        return { bytes: new Uint8Array(view.buffer, start, end - start), turn: turnIn(view, at + 10, end) };
      }
    }
  }
  return null;
}

function turnIn(view, tiff, end) {
  const little = view.getUint16(tiff) === 0x4949;
  const first = tiff + view.getUint32(tiff + 4, little);
  for (let at = first + 2; at + 12 <= end && at < first + 2 + 12 * view.getUint16(first, little); at += 12) {
    if (view.getUint16(at, little) === 0x0112) return TURNS[view.getUint16(at + 8, little)] ?? 0;
  }
  return 0;
}
