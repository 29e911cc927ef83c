// The content of a stored file, as far as a browser can show it. Nothing of it ever runs: pages are shown as text, and
// drawings as pictures.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count, size } from "./format.js";
import { icon } from "./icons.js";
import { apiPath } from "./session.js";
import { thumbUrl } from "./thumbnails.js";

const TEXT_MAX = 512 * 1024;
const CONVERTED = /^image\/(hei[cf]|tiff)/; // few browsers decode these, so the node converts the owner's own
const TEXTS = /^(text\/|application\/(json|xml|javascript|x-sh|x-python|toml|yaml|x-yaml|sql|x-tex))|\+(xml|json)$/;

// Return an element with it, for a file of this `type` and `size` at `url`.
export function preview(entry, url) {
  const { name, type, size: bytes } = entry;
  const none = (text) => h("div", { class: "none" }, icon("file"), h("p", {}, text), h("a", { class: "button primary", href: `${url}${url.includes("?") ? "&" : "?"}download=true`, download: name }, icon("download"), "Download"));
  const failing = (element, ...fallbacks) => {
    element.addEventListener("error", () => {
      if (fallbacks.length) element.src = fallbacks.shift();
      else element.replaceWith(none("This browser cannot show this file."));
    });
    return element;
  };
  if (bytes === 0) return h("p", { class: "none" }, "This file is empty.");
  if (entry.key && CONVERTED.test(type)) return failing(h("img", { src: thumbUrl(entry, { large: true }), alt: name }), url, thumbUrl(entry));
  if (type.startsWith("image/")) return failing(h("img", { src: url, alt: name }));
  if (type.startsWith("video/")) return failing(h("video", { src: url, controls: true, autoplay: true, playsinline: true, "aria-label": name }));
  if (type.startsWith("audio/")) return h("div", { class: "none" }, icon("sound"), failing(h("audio", { src: url, controls: true, autoplay: true, "aria-label": name })));
  if (type === "application/pdf") return h("iframe", { src: url, title: name });
  if (TEXTS.test(type)) return textOf(url, bytes, none);
  return none(`${size(bytes)}. There is no preview for this kind of file.`);
}

function textOf(url, bytes, none) {
  const place = h("pre", { tabindex: 0, "aria-label": "Text" }, "…");
  request(apiPath(url), { headers: { range: `bytes=0-${TEXT_MAX - 1}` } }).then(async (answer) => {
    const text = new TextDecoder().decode(await answer.arrayBuffer());
    place.replaceChildren(text, bytes > TEXT_MAX ? h("p", {}, `… and ${count(bytes - TEXT_MAX, "more byte")}. Download it to see all.`) : "");
  }).catch((problem) => place.replaceWith(none(problem.message)));
  return place;
}
