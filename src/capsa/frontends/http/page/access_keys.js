// Access keys, with which other programs reach some of the files.

import { call } from "./api.js";
import { ask, askForm, button, choice, field, h, openDialog } from "./dom.js";
import { day } from "./format.js";
import { copyText } from "./invite_panel.js";

const RIGHTS = { read: "Read files", add: "Add files", delete: "Rename and remove files" };

export function describeKey({ can, folders, expires, shared, last_used: lastUsed }) {
  const rights = can.map((right) => (right === "public" ? "make objects public" : right)).join(", ");
  const hosts = shared ? " on all your hosts" : "";
  const end = expires ? `, until ${day(expires)}` : "";
  const use = lastUsed ? `; last used here: ${day(lastUsed)}` : "";
  return `can ${rights} in ${folders?.join(", ") ?? "all folders"}${hosts}${end}${use}`;
}

export function describePublic({ read, list }) {
  const actions = [read && "download", list && "list"].filter(Boolean).join(" and ");
  return `Everybody can ${actions} the files whose names begin like this, through S3 and without a key. To end that, delete the bucket's policy with an S3 client.`;
}

export async function makeKey() {
  const folder = field("folder", "The only folder that it can access", { required: true });
  const made = await askForm("An access key for a program", "Make the key",
    (values) => call("POST", "/settings/keys", { name: values.name.trim(), folder: values.all ? null : values.folder.trim(), can: Object.keys(RIGHTS).filter((right) => values[right]) }),
    field("name", "Name of the program", { required: true, autofocus: true }), folder,
    choice("checkbox", "all", "All folders instead", "", { onchange: ({ target }) => { folder.querySelector("input").disabled = target.checked; } }),
    h("fieldset", {}, h("legend", {}, "What it may do"), Object.entries(RIGHTS).map(([right, label]) => choice("checkbox", right, label, "", { checked: right !== "delete" }))));
  if (!made) return;
  const shown = (name, label, value) => value && field(name, label, { value, readonly: true, onfocus: ({ target }) => target.select() });
  const dialog = openDialog(`The key ${made.name}`, h("p", {}, "Give these to the program. The secret is shown only now."),
    shown("id", "User name", made.id), shown("secret", "Secret", made.secret), shown("http", "Address for HTTP", `${location.origin}/api/v1/files`), shown("s3", "Address for S3", made.s3), shown("dav", "Address for WebDAV", made.dav),
    ...made.warnings.map((text) => h("p", { class: "note" }, text)),
    !made.s3 && !made.dav && h("p", { class: "note" }, "S3 and WebDAV are off on this computer. The manual says how to switch them on."),
    h("footer", {}, button("Copy the secret", () => copyText(made.secret, dialog.querySelector("[name=secret]"))), button("Done", () => dialog.close(), { look: "primary" })));
}

export const removeKey = async ({ name, id }) =>
  await ask(`Remove the key ${name}?`, "The program is refused at once. The files that it stored stay.", "Remove", { danger: true }) && call("DELETE", `/settings/keys/${id}`);
