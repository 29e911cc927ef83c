// Build elements, notices and dialogs. Text is always text: nothing here parses HTML.

import { icon } from "./icons.js";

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
  setTimeout(end, seconds * 1000);
  return end;
}

export const notifyProblem = (problem) => notify([problem.message, problem.hint].filter(Boolean).join(" "), { kind: "bad", seconds: 15 });

// Open a dialog with a title and whatever else; it is gone when it is closed. Escape and its cross close it.
export function openDialog(title, ...content) {
  const heading = h("h2", { id: "dialog-title" }, title);
  const dialog = h("dialog", { "aria-labelledby": "dialog-title" },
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

// Ask for a short text; the promise gives it, or "" if the dialog is closed.
export function askText(title, label, go, text = "") {
  return new Promise((resolve) => {
    const field = h("input", { id: "asked", value: text, required: true, autocomplete: "off", autofocus: true });
    const submit = (event) => { event.preventDefault(); resolve(field.value.trim()); dialog.close(); };
    const dialog = openDialog(title, h("form", { onsubmit: submit }, h("label", { for: "asked" }, label), field,
      h("footer", {}, button("Cancel", () => dialog.close()), h("button", { class: "primary" }, go))));
    dialog.addEventListener("close", () => resolve(""));
  });
}

// What stands where there is nothing yet.
export const empty = (picture, title, text, ...actions) =>
  h("div", { class: "empty" }, icon(picture), h("h2", {}, title), text && h("p", {}, text), actions.length > 0 && h("p", { class: "actions" }, actions));
