// How far a running backup is, and how much of its remote copies is still to be sent.

import { h, sheet } from "./dom.js";
import { count, size } from "./format.js";

const STAGES = {
  preparing: "Preparing, and looking for new and changed files.",
  copying: "The files are stored on this computer. Waiting for the remote copies.",
  finishing: "Making the snapshot and cleaning up.",
};

// Round a time as coarsely as an estimate deserves.
function roughly(seconds) {
  if (seconds < 90 * 60) return count(seconds < 20 * 60 ? Math.max(1, Math.round(seconds / 60)) : 5 * Math.round(seconds / 300), "minute");
  return seconds < 48 * 3600 ? count(Math.round(seconds / 3600), "hour") : count(Math.round(seconds / 86400), "day");
}

function timeLeft([fewest, most]) {
  if (most < 60) return "Less than a minute left";
  const isSteady = most < 1.3 * fewest || roughly(fewest) === roughly(most);
  return isSteady ? `About ${roughly(most)} left` : `Between ${roughly(fewest)} and ${roughly(most)} left`;
}

function describe({ stage, done, total, seconds_left: left }) {
  if (stage === "targets") return `Updating the targets${done ? `: ${size(done)} so far` : ""}.`;
  if (stage !== "storing") return STAGES[stage];
  if (!total) return `Storing files${done ? `: ${size(done)} so far` : ""}.`;
  if (done === total) return `Storing files: all ${size(total)} are read, and the last ones are being written.`;
  return `Storing files: ${size(done)} of ${size(total)}. ${left ? `${timeLeft(left)} for this step` : "The time left is not known yet"}.`;
}

// The bar has a value only while the end of the stage is known, so that it never rests at 100 %.
export const progressLines = (progress) => [
  h("progress", { "aria-label": `Backup of ${progress.key}`, max: 1, value: progress.done < progress.total ? progress.done / progress.total : null }),
  h("p", {}, `${describe(progress)} ${progress.notice ?? ""}`.trim()),
];

// Return a card for the copies that the node has yet to send; nothing if there are none. More come while `isStoring`.
export function copiesCard({ repair, peers, paused_until: paused, pause_reason: reason }, isStoring) {
  if (!repair.bytes) return null;
  const when = paused || reason ? "Sending is paused."
    : !peers.alive ? "Sending continues when another computer is online."
    : isStoring ? "The running backup adds more."
    : repair.seconds ? `${timeLeft([repair.seconds, repair.seconds])}. Leave the computers on.` : "The time left is not known yet.";
  return sheet("upload", "Remote copies", h("p", {}, `${size(repair.bytes)} still to send. ${when}`));
}
