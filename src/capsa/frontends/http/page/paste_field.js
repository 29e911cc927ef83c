// Fields for long texts that are typed, pasted, chosen or scanned, and that are checked as they come.

import { button, h, sentences } from "./dom.js";
import { readFile, scan } from "./file_camera_input.js";
import { icon } from "./icons.js";

const PAUSE_MS = 700;

// Return a `field`, the `element` around it, and `take(text)`, which fills it. `look(text)` returns what to show below, or
// throws what is wrong. Browsers neither keep nor correct what it holds, and send it to no spelling service.
export function checkedField(id, label, look, { note, codes = false, ...attributes }) {
  const field = h("textarea", {
    id, required: true, spellcheck: "false", autocomplete: "off", autocapitalize: "none", autocorrect: "off", "aria-describedby": `${id}-told`,
    oninput: (event) => check(event.inputType === "insertText" ? PAUSE_MS : 0), ...attributes,
  });
  const told = h("div", { id: `${id}-told`, class: "told", role: "status" });
  const camera = h("div", { class: "scan" });
  let asked = 0;

  async function check(pause = 0) {
    const turn = ++asked;
    await new Promise((resolve) => setTimeout(resolve, pause));
    if (turn !== asked) return;
    if (!field.value.trim()) return told.replaceChildren();
    if (!pause) told.replaceChildren(h("p", { class: "quiet" }, "One moment …"));
    const found = await look(field.value).catch(wrong);
    if (turn === asked) told.replaceChildren(found);
  }

  const take = (text) => { field.value = text; check(); };
  const element = h("div", {}, h("label", { for: id, class: "asked" }, label), field, note && h("p", { class: "note" }, note),
    codes && h("div", { class: "actions note" },
      button("Choose a file or a photo", () => readFile().then(take, (problem) => told.replaceChildren(wrong(problem))), { picture: "file" }),
      navigator.mediaDevices && button("Scan a code", () => scan(camera, take), { picture: "picture" })),
    camera, told);
  return { element, field, take, check };
}

const wrong = (problem) => h("p", { class: "wrong" }, sentences(problem));

export const good = (text) => h("div", { class: "outcome-box" }, icon("check"), h("p", {}, text));
export const warning = (title, ...lines) =>
  h("div", { class: "outcome-box silent" }, icon("warning"), h("p", {}, h("strong", {}, title)), lines.filter(Boolean).map((line) => h("p", { class: Array.isArray(line) ? "actions" : null }, line)));

export const connected = ({ founder }) => good(`Connected to ${founder ? `the network that ${founder} founded` : "a network"}.`);
