// Build elements, notices and dialogs. Text is always text: nothing here parses HTML.

import { icon } from "./icons.js";

const NOTICES_MAX = 2;
const SLOW_MS = 300;

let dialogs = 0;

export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, value);
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

// A button that does something: `look` is "primary", "danger", "plain" or "" and `picture` the name of an icon.
export function button(label, act, { look = "", picture, ...attributes } = {}) {
  return h("button", { type: "button", class: look || null, onclick: act, ...attributes }, picture && icon(picture), label);
}

// A button with an icon alone; `label` is what a screen reader says, and what appears under the mouse.
export function iconButton(picture, label, act, attributes = {}) {
  return h("button", { type: "button", class: "bare", title: label, "aria-label": label, onclick: act, ...attributes }, icon(picture));
}

// An open dialog covers the page, and what lies outside it cannot be clicked: notices go where they can be seen.
const notices = document.getElementById("notices");
new MutationObserver(() => {
  const place = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document.body;
  if (notices.parentElement !== place) place.append(notices);
}).observe(document.body, { childList: true });

// Say something for a while; with an `action`, such as Undo, there is a button for it. `kind` is "" or "bad".
export function notify(text, { label, action, kind = "", seconds = action ? 20 : 8 } = {}) {
  const notice = h("div", { class: `notice ${kind}` }, h("p", {}, text));
  const end = () => notice.remove();
  if (action) notice.append(button(label, () => { end(); action(); }, { look: "plain" }));
  notice.append(iconButton("close", "Close this message", end));
  notices.append(notice);
  for (const older of [...notices.querySelectorAll(":scope > :not(.bad, .busy)")].slice(0, -NOTICES_MAX)) older.remove();
  setTimeout(end, seconds * 1000);
  return end;
}

export const sentences = (problem) => [problem.message, problem.hint].filter(Boolean).join(" ");

// Say what went wrong, with a button for the view in which the node's advice can be followed.
export function notifyProblem(problem) {
  const { label, link } = problem.buttons?.find((one) => one.link !== location.hash) ?? {};
  return notify(sentences(problem), { kind: "bad", seconds: 15, label, action: link && (() => { location.hash = link; }) });
}

// Return a listener that does some work, says why it failed, and has the views look again.
export const doing = (work) => () => work().catch(notifyProblem).then(() => dispatchEvent(new Event("capsa:changed")));

// Say something until a promise is kept or broken, unless that is at once; return the promise.
export function meanwhile(text, work) {
  let end = () => {};
  const slow = setTimeout(() => { end = notify(text, { kind: "busy", seconds: 86400 }); }, SLOW_MS);
  return work.finally(() => { clearTimeout(slow); end(); });
}

// Keep in `place` what `make()` gives, now and then and after each change; the focus stays. Returns what ends it.
export async function keepShowing(place, everyMs, make) {
  let shown = "";
  let asked = 0;
  let busy = 0;
  const nameOf = (element) => element.getAttribute("aria-label") ?? element.textContent;
  async function look() {
    const turn = ++asked;
    busy += 1;
    const fresh = await make().finally(() => { busy -= 1; });
    if (turn !== asked || fresh.outerHTML === shown) return;
    const focused = place.contains(document.activeElement) && nameOf(document.activeElement);
    shown = fresh.outerHTML;
    place.replaceChildren(fresh);
    [...place.querySelectorAll("a, button")].find((one) => nameOf(one) === focused)?.focus();
  }
  await look();
  const again = () => look().catch(() => {}); // the sentence on top says if the node is away
  const timer = setInterval(() => document.hidden || busy || again(), everyMs);
  addEventListener("capsa:changed", again);
  return () => { clearInterval(timer); removeEventListener("capsa:changed", again); };
}

// Open a dialog with a title and whatever else; it is gone when it is closed. Escape and its cross close it.
export function openDialog(title, ...content) {
  const heading = h("h2", { id: `dialog-${++dialogs}` }, title);
  const dialog = h("dialog", { "aria-labelledby": heading.id },
    h("header", { role: "none" }, heading, iconButton("close", "Close", () => dialog.close())), content);
  dialog.addEventListener("close", () => dialog.remove());
  dialog.addEventListener("click", (event) => event.target === dialog && dialog.close());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

// Ask before something is done; the promise says whether to do it.
export function ask(title, text, label, { danger = false } = {}) {
  return new Promise((resolve) => {
    const dialog = openDialog(title, h("p", {}, text), h("footer", {},
      button("Cancel", () => dialog.close()),
      button(label, () => { resolve(true); dialog.close(); }, { look: danger ? "danger" : "primary", autofocus: true })));
    dialog.addEventListener("close", () => resolve(false));
  });
}

export const field = (name, label, attributes) =>
  h("div", { class: "field" }, h("label", { for: `field-${name}` }, label), h("input", { id: `field-${name}`, name, autocomplete: "off", ...attributes }));

// A checkbox or a radio button, with a `note` below its label.
export const choice = (type, name, label, note, attributes) =>
  h("label", { class: "choice" }, h("input", { type, name, ...attributes }), h("span", {}, label, note && h("span", { class: "note" }, note)));

// Ask for some fields, and `send` their values by name; the dialog stays while that throws. The promise gives what it
// returned, or else true; null if the dialog is closed.
export function askForm(title, label, send, ...content) {
  return new Promise((resolve) => {
    const wrong = h("p", { class: "wrong", role: "alert" });
    const go = h("button", { class: "primary" }, label);
    async function submit(event) {
      event.preventDefault();
      go.disabled = true;
      wrong.textContent = "";
      try {
        resolve((await send(Object.fromEntries(new FormData(event.target)))) ?? true);
        dialog.close();
        dialog.remove(); // at once: the next one may have fields of the same names
      } catch (problem) {
        wrong.textContent = sentences(problem);
        go.disabled = false;
      }
    }
    function clearProblem() {
      wrong.textContent = "";
    }
    const footer = h("footer", {}, button("Cancel", () => dialog.close()), go);
    const dialog = openDialog(title, h("form", { onsubmit: submit, oninput: clearProblem }, content, wrong, footer));
    dialog.addEventListener("close", () => resolve(null));
    dialog.querySelector("input[autofocus]")?.select();
  });
}

// Ask for a short text; the promise gives it, or "" if the dialog is closed.
export const askText = async (title, label, go, value = "") =>
  (await askForm(title, go, ({ text }) => text.trim(), field("text", label, { value, required: true, autofocus: true }))) ?? "";

export const sheet = (picture, name, ...content) => h("section", { class: "sheet card" }, icon(picture), h("div", {}, h("h2", {}, name), ...content));

// What stands where there is nothing yet.
export const empty = (picture, title, text, ...actions) =>
  h("div", { class: "empty" }, icon(picture), h("h2", {}, title), text && h("p", {}, text), actions.length > 0 && h("p", { class: "actions" }, actions));
