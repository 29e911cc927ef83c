// Download a file as it is, and folders or several files as one ZIP archive.

import { call, fileUrl } from "./api.js";
import { h, notify, notifyProblem } from "./dom.js";
import { apiUrl } from "./session.js";

const EVERY_MS = 1000;
const WAITING_MAX = 120; // looks at a download that the browser does not begin

// `options` are those of an archive: `at` and `lenient`.
export async function download(entries, options = {}) {
  const [one] = entries;
  if (entries.length === 1 && !one.folder) return h("a", { href: `${fileUrl(one.key)}?download=true`, download: one.name }).click();
  let made = await call("POST", "/archives", { keys: entries.map(({ key }) => key || "."), ...options });
  h("a", { href: apiUrl(`/archives/${made.id}/zip`), download: made.name }).click();
  // A browser says only that a download failed; the node knows why.
  for (let looks = 0; made.state === "running" || (made.state === "waiting" && looks < WAITING_MAX); looks++) {
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
    made = await call("GET", `/archives/${made.id}`);
  }
  const lasting = { kind: "bad", seconds: 86400 };
  if (made.state === "failed") notify(`${made.name} was interrupted: ${made.problem}`, { ...lasting, label: "Download the rest", action: () => download(entries, { ...options, lenient: true }).catch(notifyProblem) });
  else if (made.left_out) notify(`${made.name} is incomplete. A text file in the archive says what is missing, and why.`, lasting);
}
