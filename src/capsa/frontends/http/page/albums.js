// Albums: the folders that members publish. Those of others can be seen, searched and saved.

import { call } from "./api.js";
import { ask, askForm, button, empty, field, h, meanwhile, notify, notifyProblem } from "./dom.js";
import { download } from "./downloads.js";
import { hashOf as ownHash } from "./file_row.js";
import { chooseStored } from "./folder_dialog.js";
import { bare, entryOf, folderOf, nameOf } from "./folder_entries.js";
import { viewOf } from "./folder_view.js";
import { count } from "./format.js";
import { icon as draw } from "./icons.js";
import { hasThumb, showThumb } from "./thumbnails.js";

export const title = "Shared";
export const icon = "people";

const hashOf = (path) => `#/shared/${/^[^/]*\/$/.test(path) ? "" : encodeURIComponent(path)}`; // a member has no page
const changed = () => dispatchEvent(new Event("published"));

export const { show, move } = viewOf({
  title, hashOf, search: "/albums/search", searchLabel: "Search the others' albums", front,
  actions: (entries) => [
    ["Download", "download", () => Promise.all(Object.values(Object.groupBy(entries, ({ key }) => key.split("/", 2))).map((some) => download(some)))],
    ["Save to my files", "plus", () => save(entries)],
  ],
});

export async function publish({ key, name }) {
  const album = await askForm(`Publish ${name}`, "Publish", (values) => call("POST", "/albums", { key: bare(key), name: values.name.trim() }),
    h("p", {}, "All members, and those who join later, see this folder as an album, with what you add to it. They can save its files, but change nothing."),
    field("name", "Name of the album", { value: name, required: true, autofocus: true }));
  if (!album) return;
  notify(`${album.name} is published. The others find it under Shared.`);
  changed();
}

async function unpublish({ name }) {
  if (!await ask(`Stop publishing ${name}?`, "Your folder stays. The others keep what they have saved or downloaded.", "Stop publishing")) return;
  await call("DELETE", `/albums/${encodeURIComponent(name)}`);
  changed();
}

async function save(entries) {
  const folder = await chooseStored(`Save ${nameOf(entries)}`, "Save here");
  if (folder === null) return;
  let files = 0;
  for (const { key, name } of entries) files += (await meanwhile(`Saving ${name} …`, call("POST", "/albums/save", { source: bare(key), to: folder + name }))).files;
  notify(`Saved ${count(files, "file")} to ${bare(folder) || "Files"}.`, { label: "Show", action: () => { location.hash = ownHash(folder); } });
}

async function chooseAlbum() {
  const key = await chooseStored("Publish a folder", "Choose this folder");
  if (key === "") notify("Open the folder that you want to publish, then choose it.");
  else if (key) await publish(folderOf(key));
}

// Return the albums as a `mark` that changes with them, and what draws them.
async function front() {
  const { albums } = await call("GET", "/albums");
  const adding = button("Publish a folder", () => chooseAlbum().catch(notifyProblem), { look: "primary", picture: "plus" });
  const group = (heading, some, ...more) => h("section", {}, h("h2", {}, heading), some.length > 0 && h("ul", { class: "albums" }, some.map(card)), more);
  const others = albums.filter(({ own }) => !own);
  return { mark: JSON.stringify(albums), draw: () => (albums.length
    ? [group("From the others", others, !others.length && h("p", { class: "quiet" }, "The others have not published anything yet.")), group("From you", albums.filter(({ own }) => own), h("p", {}, adding))]
    : [empty("people", "No albums yet", "Publish a folder, and all members see it here. What they publish appears here, too. Were you sent a share token (cap)? Paste it into the search under Files.", adding)]) };
}

function card(album) {
  const prefix = `${album.own ? album.key : album.path}/`;
  const cover = h("img", { alt: "", hidden: true });
  call("GET", `/files?${new URLSearchParams({ prefix, limit: 20 })}`).then(({ files }) => showThumb(cover, files.map(entryOf).find(hasThumb)), () => {});
  return h("li", {}, h("a", { href: (album.own ? ownHash : hashOf)(prefix) }, h("span", { class: "cover" }, draw("folder"), cover), h("strong", {}, album.name)),
    album.own ? button("Stop publishing", () => unpublish(album).catch(notifyProblem), { look: "plain", "aria-label": `Stop publishing ${album.name}` }) : h("span", { class: "quiet" }, `by ${album.member}`));
}
