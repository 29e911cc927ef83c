// What a file is, and how safe, in words and icons.

import { count } from "./words.js";

const KINDS = [["image/", "picture", "Picture"], ["video/", "film", "Film"], ["audio/", "sound", "Sound"], ["text/", "text", "Text"], ["application/pdf", "text", "PDF"]];

export const iconOf = (entry) => (entry.folder ? "folder" : KINDS.find(([type]) => entry.type?.startsWith(type))?.[1] ?? "file");
export const kindOf = (type) => KINDS.find(([start]) => type?.startsWith(start))?.[2] ?? type ?? "File";

// In how many copies a file is, and whether that is well: `look` is "good", "warn" or "".
export function copiesOf({ copies, offloaded }) {
  if (!copies) return { text: "from another computer", look: "" };
  const { durable, wanted, offline } = copies;
  if (durable < wanted) return { text: `${durable} of ${count(wanted, "copy", "copies")}`, look: "warn" };
  if (offloaded) return { text: `on ${count(durable, "other computer")}`, look: "good" };
  if (wanted === 1) return { text: "on this computer only", look: "" };
  return { text: `on ${count(durable, "computer")}${offline ? `, ${offline} off` : ""}`, look: "good" };
}
