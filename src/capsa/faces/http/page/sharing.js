// Share a file as a text that members can paste, and open what others shared.

import { call } from "./api.js";
import { button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { openViewer } from "./viewer.js";

export const looksShared = (text) => text.startsWith("capsa-cap:");

export async function openShare({ key, name }) {
  const { cap } = await call("POST", "/share", { key });
  const field = h("textarea", { readonly: true, rows: 3, class: "mono", "aria-label": "The text to share", onfocus: () => field.select() });
  field.value = cap;
  openDialog(`Share ${name}`,
    h("p", {}, h("strong", {}, "For members only."), " Whoever is in your network and has this text can read the file, as it is now. This cannot be taken back."),
    field,
    h("p", { class: "quiet" }, "They paste it into “Search all files” on their own page."),
    h("footer", {}, button("Copy the text", async () => {
      field.select();
      await navigator.clipboard?.writeText(cap).catch(() => document.execCommand("copy"));
      notify("The text is copied. Send it to a member.");
    }, { look: "primary", autofocus: true })));
}

// Open what another member shared. Its text is a secret, so no address has it.
export async function openShared(cap) {
  try {
    const { id, name, size, media_type: type } = await call("POST", "/shared", { cap });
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
  } catch (problem) {
    notifyProblem(problem);
  }
}
