// Ask where a target is: in a folder of this computer, on a server, or in cloud storage.

import { call } from "./api.js";
import { button, field, h } from "./dom.js";
import { chooseLocal, localName } from "./folder_dialog.js";
import { list, size } from "./format.js";

const isBucket = (place) => /^\s*s3:\/\//i.test(place);
const REMOTE_FORMS = [
  ["A NAS or server with SSH", "sftp://USER@HOST/PATH"],
  ["Cloud storage set up in rclone", "rclone:REMOTE:PATH"],
  ["An S3 bucket", "s3://BUCKET/PREFIX"],
];

// Return an `element` with the fields, and `read()`, which gives their values as the routes of targets take them.
// Read-only disks are offered unless the place `isWritten`.
export function placeFields(note, { isWritten = false } = {}) {
  const input = h("input", { id: "place", required: true, spellcheck: "false", autocomplete: "off", autocapitalize: "none", "aria-describedby": "place-note", oninput: () => take(input.value) });
  const service = h("div", { hidden: true },
    field("endpoint", "Address of the bucket's service", { placeholder: "Amazon, if you leave it empty" }),
    field("region", "Region", { placeholder: "Only if the service asks for it" }),
    field("credentials", "File with the access key", { placeholder: "~/bucket-key.txt" }));
  const disks = h("div", { class: "actions" }, button("Choose a folder …", async () => take(await chooseLocal("The folder on the disk", "Use this folder") ?? input.value), { picture: "folder" }));

  function take(place) {
    if (input.value !== place) input.value = place;
    service.hidden = !isBucket(place);
  }

  function diskButton(disk) {
    const space = disk.size === null ? "size unknown" : isWritten ? `${size(disk.free)} free of ${size(disk.size)}` : size(disk.size);
    return button(h("span", {}, localName(disk.path), " ", h("small", { class: "quiet" }, space)), () => take(disk.path), { look: "disk", picture: "disk", title: disk.path });
  }

  function showDisks({ offered }) {
    const unusable = offered.filter((disk) => isWritten && disk.read_only);
    disks.prepend(...offered.filter((disk) => !unusable.includes(disk)).map(diskButton));
    if (unusable.length) disks.after(h("p", { class: "note" }, `Read-only disks cannot be used: ${list(unusable.map(({ path }) => localName(path)))}.`));
  }

  call("GET", "/local/disks").then(showDisks, () => {}); // the path can be typed
  return {
    element: h("div", { class: "place" }, h("label", { for: "place", class: "asked" }, "Folder or address"), input, disks,
      h("p", { class: "note", id: "place-note" }, `${note} Or type an address:`, ...REMOTE_FORMS.flatMap(([what, form]) => [h("br", {}), `${what}: `, h("code", {}, form)])), service),
    read: () => ({ place: input.value, ...Object.fromEntries(service.hidden ? [] : [...service.querySelectorAll("input")].map(({ name, value }) => [name, value.trim()])) }),
  };
}
