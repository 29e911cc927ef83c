// Thumbnails of stored photos, which the node makes. Only a few are loaded at a time, because a browser opens only six
// connections, and the web UI needs some for its other requests.

import { fileUrl, keyPath } from "./api.js";
import { apiUrl } from "./session.js";

const AT_ONCE = 4;
const PATIENCE_MS = 2000;
const LOOK_MS = 100;
const DRAWING_MAX = 256 * 1024;
const ORIGINAL_MAX = 16 * 1024 * 1024;
const BROWSER_TYPES = /^image\/(avif|bmp|gif|jpeg|png|webp)$/;

const waiting = new Map(); // the address for each image
const loading = new Set();
const sources = new WeakMap(); // for each image: the `url` of its thumbnail, and that of the `original` if that may stand in

export const hasThumb = ({ type, size }) => Boolean(type?.startsWith("image/") && size && (size <= DRAWING_MAX || !isDrawing(type)));
const isDrawing = (type) => type.startsWith("image/svg");

const versionQuery = ({ version, at }, more = {}) => new URLSearchParams({ ...(at ? { at } : version ? { version } : {}), ...more });
export const thumbUrl = (entry, more) => apiUrl(`/thumbnails/${keyPath(entry.key)}?${versionQuery(entry, more)}`);

// Have an image show an entry, or nothing. It is hidden until it does, and stays so if that fails.
// The node makes no thumbnails of other members' photos: where one is missing, the browser decodes the original.
export function showThumb(image, entry) {
  const url = !entry || !hasThumb(entry) ? null : isDrawing(entry.type) ? `${fileUrl(entry.key)}?${versionQuery({ at: entry.at })}` : thumbUrl(entry);
  if (url === (sources.get(image)?.url ?? null)) return;
  const mayStandIn = url && BROWSER_TYPES.test(entry.type) && entry.size <= ORIGINAL_MAX;
  sources.set(image, { url, original: mayStandIn && `${fileUrl(entry.key)}?${versionQuery(entry)}` });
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
    if (!image.isConnected) {
      sources.delete(image);
      continue;
    }
    loading.add(image);
    image.onload = image.onerror = ({ type }) => {
      image.hidden = type !== "load";
      loading.delete(image);
      const source = sources.get(image);
      if (image.hidden && source?.url === url && source.original) waiting.set(image, source.original);
      work();
    };
    image.src = url;
  }
}
