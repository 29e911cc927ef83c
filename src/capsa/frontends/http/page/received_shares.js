// Open the share tokens that other members have sent.

import { call } from "./api.js";
import { button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { download } from "./downloads.js";
import { openViewer } from "./file_viewer.js";
import { apiUrl } from "./session.js";
import { SHARED_MAX } from "./share_dialog.js";

export const looksShared = (text) => text.startsWith("capsa-cap:");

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
  viewer.show({ name, size, type, tools: [keeping] }, apiUrl(`/shared/${id}`));
}
