// Share files and folders as a text that members can paste, and open what others shared.

import { call } from "./api.js";
import { button, h, meanwhile, notify, notifyProblem, openDialog } from "./dom.js";
import { download } from "./downloads.js";
import { bare, nameOf } from "./entries.js";
import { openViewer } from "./viewer.js";

const SHARED_MAX = 50;

export const looksShared = (text) => text.startsWith("capsa-cap:");

export async function openShare(entries) {
  if (entries.length > SHARED_MAX) throw new Error(`At most ${SHARED_MAX} can be shared at once. Move them into a folder, and share that.`);
  const caps = [];
  for (const { key, name, folder } of entries) caps.push((await meanwhile(`Sharing ${name} …`, call("POST", "/share", { key: bare(key), folder: Boolean(folder) }))).cap);
  const cap = caps.join("\n");
  const field = h("textarea", { readonly: true, rows: 3, class: "mono", "aria-label": "The share token", onfocus: () => field.select() });
  field.value = cap;
  openDialog(`Share ${nameOf(entries)}`,
    h("p", {}, h("strong", {}, "For members only."), " Any member who has this token can read what you share, as it is now. A token cannot be revoked."),
    field,
    h("p", { class: "quiet" }, "They paste it into “Search all files” in their own web UI."),
    h("footer", {}, button("Copy the token", async () => {
      field.select();
      await navigator.clipboard?.writeText(cap).catch(() => document.execCommand("copy"));
      notify("The token is copied. Send it to a member.");
    }, { look: "primary", autofocus: true })));
}

// Open what another member shared. Its text is a secret, so no address has it.
export async function openShared(text) {
  const opened = [];
  for (const cap of text.split(/\s*(?=capsa-cap:)/, SHARED_MAX)) opened.push({ cap, ...(await call("POST", "/shared", { cap })) });
  if (opened.length === 1 && !opened[0].folder) return view(opened[0]);
  openDialog("Shared with you", h("ul", { class: "menu" }, opened.map((one) => h("li", {}, one.folder
    ? button(`Download ${one.name}`, () => download([{ key: one.cap, folder: true }]).catch(notifyProblem), { picture: "folder" })
    : button(one.name, () => view(one), { picture: "file" })))));
}

function view({ cap, id, name, size, media_type: type }) {
  const end = () => { viewer.end(); removeEventListener("hashchange", end); };
  const viewer = openViewer({ close: end });
  addEventListener("hashchange", end); // "back" leaves what was opened, too
  const say = (text, disabled) => { keeping.lastChild.data = text; keeping.disabled = disabled; };
  const keeping = button("Keep a copy", async () => {
    say("Copying …", true);
    try {
      await call("POST", "/copies", { source: cap, to: name, only_new: true });
      notify(`${name} is among your files now.`);
      dispatchEvent(new CustomEvent("stored", { detail: [{ key: name, kind: "file", size, media_type: type, mtime: Date.now() }] }));
      say("Kept", true);
    } catch (problem) {
      if (problem.status === 412) notify(`You have a file named ${name} already.`);
      else notifyProblem(problem);
      say("Keep a copy", false);
    }
  }, { picture: "plus" });
  viewer.show({ name, size, type, tools: [keeping] }, `/api/v1/shared/${id}`);
}
