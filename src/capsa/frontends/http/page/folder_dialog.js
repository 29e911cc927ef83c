// Choose a folder by walking through them: a stored one, or one of this computer.

import { call } from "./api.js";
import { button, h, openDialog, sentences } from "./dom.js";

// Both give the folder, or null if the dialog is closed. That of stored files ends with a slash, or is empty.
export const chooseStored = (title, label, start = "", without = new Set()) => choose(title, label, start, async (prefix) => {
  const keys = [];
  for (let after = ""; after !== null;) {
    const listing = await call("GET", `/files?${new URLSearchParams({ prefix, delimiter: "/", after })}`);
    keys.push(...listing.folders, ...listing.files.filter(({ kind }) => kind === "folder").map(({ key }) => `${key}/`));
    after = listing.next;
  }
  const inner = [...new Set(keys)].filter((key) => !without.has(key)).sort((one, other) => one.localeCompare(other));
  return { path: prefix, shown: `Files/${prefix}`.slice(0, -1), above: prefix ? prefix.replace(/[^/]*\/$/, "") : null, inner: inner.map((key) => [key.slice(prefix.length, -1), key]) };
});

export const chooseLocal = (title, label) => choose(title, label, "~", async (typed) => {
  const { path, above, folders, more, separator, drives } = await call("GET", `/local/folders?${new URLSearchParams({ path: typed })}`);
  const start = path.endsWith(separator) ? path : path + separator;
  return { path, shown: path, above, more, inner: [...drives.map((root) => [root, root]), ...folders.map((name) => [name, start + name])] };
}, true);

// The last name in a path of this computer, or the whole path of a root. A backslash separates names only on Windows.
export const localName = (path) => path.split(path.startsWith("/") ? "/" : "\\").at(-1) || path;

function choose(title, label, start, read, typing = false) {
  return new Promise((resolve) => {
    let here = null;
    let going = null;
    const field = h("input", { "aria-label": "Folder", readonly: !typing, spellcheck: "false", autocomplete: "off" });
    const up = button("Up", () => go(here.above), { picture: "back", disabled: true });
    const list = h("ul", { class: "folders" });
    const wrong = h("p", { class: "wrong", role: "alert" });

    function go(path) {
      const mine = (going = read(path).then((found) => {
        if (going !== mine) return;
        const focused = list.contains(document.activeElement);
        here = found;
        field.value = here.shown;
        field.scrollLeft = field.scrollWidth;
        up.disabled = here.above === null;
        wrong.textContent = "";
        const note = here.more ? "There are more folders. Type a name above to find one." : !here.inner.length && "This folder has no subfolders.";
        list.replaceChildren(...here.inner.map(([name, inner]) => h("li", {}, button(name, () => go(inner), { picture: "folder" }))), note ? h("li", { class: "quiet" }, note) : "");
        if (focused) (list.querySelector("button") ?? take).focus();
      }, (problem) => { wrong.textContent = sentences(problem); }));
      return mine;
    }

    const take = button(label, async () => {
      await going;
      if (typing && field.value !== here?.shown) await go(field.value);
      if (field.value !== here?.shown) return;
      resolve(here.path);
      dialog.close();
    }, { look: "primary" });
    const dialog = openDialog(title, h("form", { class: "row", onsubmit: (event) => { event.preventDefault(); if (typing) go(field.value); } }, up, field),
      list, wrong, h("footer", {}, button("Cancel", () => dialog.close()), take));
    dialog.addEventListener("close", () => resolve(null));
    go(start);
  });
}
