// Describe a file's type and its copies, in words and icons.

import { count } from "./format.js";

const KINDS = [["image/", "picture", "Picture"], ["video/", "film", "Film"], ["audio/", "sound", "Sound"], ["text/", "text", "Text"], ["application/pdf", "text", "PDF"]];

export const iconOf = (entry) => (entry.folder ? "folder" : KINDS.find(([type]) => entry.type?.startsWith(type))?.[1] ?? "file");
export const kindOf = (type) => KINDS.find(([start]) => type?.startsWith(start))?.[2] ?? type ?? "File";

// In how many copies a file is, and whether that is well: `look` is "good", "warn" or "".
export function copiesOf({ copies, offloaded, safe_on_targets: isOnTargets }) {
  if (!copies) return { text: "from another computer", look: "" };
  if (isOnTargets) return { text: "on your backup storage", look: "good" };
  // The API's numbers include the local copy. The setting counts only remote copies, and so does the web UI.
  const [made, wanted] = [copies.durable, copies.wanted].map((number) => Math.max(0, number - (offloaded ? 0 : 1)));
  if (!wanted) return { text: "no remote copies", look: "" };
  const text = count(wanted, "remote copy", "remote copies");
  if (made < wanted) return { text: `${made} of ${text}`, look: "warn" };
  return { text: `${text}${copies.offline ? `, ${copies.offline} off` : ""}`, look: "good" };
}
