// Share files and folders as a text that members can paste.

import { call } from "./api.js";
import { button, h, meanwhile, notify, openDialog } from "./dom.js";
import { bare, nameOf } from "./folder_entries.js";

export const SHARED_MAX = 50;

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
