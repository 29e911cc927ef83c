// The dialog in which a person excludes a large file or subfolder from a scheduled backup, or ends an exclusion.

import { call } from "./api.js";
import { askForm, button, field, h, meanwhile, notify } from "./dom.js";
import { size } from "./format.js";
import { icon } from "./icons.js";

const EXCLUSIONS = "/local/space/exclusions";

const parentOf = (path) => path.slice(0, Math.max(0, path.lastIndexOf("/")));
const nameOf = (path) => path.slice(path.lastIndexOf("/") + 1);

// Return a list of the largest entries, in which the person can open subfolders. `choose` gets an entry's path.
function entryBrowser(key, entries, choose) {
  const element = h("div", {});

  function entryRow({ path, size: bytes, is_folder: isFolder }) {
    const name = isFolder
      ? button(nameOf(path), () => open(path), { look: "plain", picture: "folder", "aria-label": `Open ${nameOf(path)}` })
      : h("span", { class: "file-name" }, icon("file"), nameOf(path));
    return h("li", {}, h("div", { class: "entry" }, name, h("span", { class: "quiet" }, size(bytes))),
      button("Choose", () => choose(path), { look: "plain", "aria-label": `Choose ${nameOf(path)}` }));
  }

  function open(folder) {
    const hadFocus = element.contains(document.activeElement);
    const rows = entries.filter(({ path }) => parentOf(path) === folder).map(entryRow);
    element.replaceChildren(
      h("p", { class: "row" },
        button("Up", () => open(parentOf(folder)), { picture: "back", disabled: folder === "" }),
        h("span", {}, `The largest files and folders in ${folder ? `${key}/${folder}` : key}`)),
      h("ul", { class: "sized" }, rows.length > 0 ? rows : h("li", { class: "quiet" }, "There is nothing large here.")));
    if (hadFocus) element.querySelector("button:enabled")?.focus();
  }

  open("");
  return element;
}

function patternList(key, patterns) {
  function patternRow(pattern) {
    const row = h("li", {}, h("span", {}, pattern), button("Remove", remove, { look: "plain", "aria-label": `Remove the pattern ${pattern}` }));
    async function remove() {
      try {
        await call("POST", `${EXCLUSIONS}/remove`, { key, pattern });
        row.replaceChildren(h("span", { class: "quiet", role: "status" }, `The pattern ${pattern} was removed.`));
      } catch (problem) {
        notify(problem.message, { kind: "bad" });
      }
    }
    return row;
  }
  return patterns.length > 0 && h("fieldset", {}, h("legend", {}, "Patterns that are excluded already"), h("ul", { class: "sized" }, patterns.map(patternRow)));
}

export async function chooseExclusions(key) {
  const { largest, patterns } = await meanwhile("Measuring the folder …", call("GET", `${EXCLUSIONS}?${new URLSearchParams({ key })}`));
  const pathField = field("path", "File or folder to exclude", { required: true, spellcheck: "false", placeholder: "Choose one above, or type its path" });
  const input = pathField.querySelector("input");
  // A text field drops the line breaks of a name, so the chosen path is sent unless the person has edited it.
  let chosen = { path: "", shown: "" };

  function choose(path) {
    input.value = path;
    chosen = { path, shown: input.value };
    input.focus();
  }

  async function exclude(values) {
    const path = values.path === chosen.shown ? chosen.path : values.path.replace(/\/+$/, "");
    await call("POST", EXCLUSIONS, { key, path });
    return path;
  }

  const excluded = await askForm(`Exclude files from ${key}`, "Exclude", exclude,
    h("p", {}, "Later backups leave out what you exclude. The files stay on your disk, and their stored versions stay until you delete them on this page."),
    entryBrowser(key, largest, choose), pathField, patternList(key, patterns));
  if (excluded) notify(`${excluded} is excluded. After the next backup, you can delete its stored versions here.`);
}
