// Small pictures of stored photos, which the node makes. A few are loaded at a time: a browser opens only six
// connections, and the page needs some for its questions.

import { fileUrl, keyPath } from "./api.js";

const AT_ONCE = 4;
const PATIENCE_MS = 2000;
const LOOK_MS = 100;
const DRAWING_MAX = 256 * 1024;

const waiting = new Map(); // the address for each image
const loading = new Set();

export const hasThumb = ({ type, size }) => Boolean(type?.startsWith("image/") && size && (size <= DRAWING_MAX || !isDrawing(type)));
const isDrawing = (type) => type.startsWith("image/svg");

export const thumbUrl = ({ key, version, at }, more = {}) =>
  `/api/v1/thumbnails/${keyPath(key)}?${new URLSearchParams({ ...(at ? { at } : version ? { version } : {}), ...more })}`;

// Have an image show an entry, or nothing. It is hidden until it does, and stays so if that fails.
export function showThumb(image, entry) {
  const url = !entry || !hasThumb(entry) ? null : isDrawing(entry.type) ? fileUrl(entry.key) : thumbUrl(entry);
  if (url === (waiting.get(image) ?? image.getAttribute("src"))) return;
  image.hidden = true;
  image.removeAttribute("src"); // ends its request
  loading.delete(image);
  waiting.delete(image);
  if (url) waiting.set(image, url);
  queueMicrotask(work); // once the rows are on the page
}

// Wait until the pictures in sight are there, but not for long.
export async function thumbsShown() {
  for (let waited = 0; waiting.size + loading.size && waited < PATIENCE_MS; waited += LOOK_MS) await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
}

function work() {
  for (const image of loading) if (!image.isConnected) showThumb(image, null);
  for (const [image, url] of waiting) {
    if (loading.size >= AT_ONCE) return;
    waiting.delete(image);
    if (!image.isConnected) continue;
    loading.add(image);
    image.onload = image.onerror = ({ type }) => {
      image.hidden = type !== "load";
      loading.delete(image);
      work();
    };
    image.src = url;
  }
}
