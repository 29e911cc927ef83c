// Join a friend's network with all backups: the invite, the consent, the node's restart, and what is left to do.

import { call } from "./api.js";
import { askForm, button, doing, h, notifyProblem, openDialog, sentences } from "./dom.js";
import { count } from "./format.js";
import { good, warning } from "./paste_field.js";
import { printKit } from "./recovery_kit.js";

const JOIN = "/local/join";
const LOOK_EVERY_MS = 1000;

let isFollowing = false;

const networkOf = (founder) => (founder ? `${founder}'s network` : "your friend's network");
const whenClosed = (dialog) => new Promise((resolve) => dialog.addEventListener("close", resolve));

export async function joinFriend() {
  const checked = await askForInvite();
  if (checked) await askForConsent(checked);
}

// Go on with an attempt that is running, or whose outcome has not been shown yet, as after a reload.
export async function resumeJoining() {
  try {
    const status = await call("GET", JOIN);
    if (status.state !== "none") await followJoining(status);
  } catch (problem) {
    notifyProblem(problem);
  }
}

function askForInvite() {
  async function check({ invite }) {
    const { founder } = await call("POST", `${JOIN}/preview`, { invite });
    return { invite, founder };
  }
  // The invite is a secret, so the browser must neither keep it nor send it to a spelling service.
  const invite = h("textarea", {
    id: "friends-invite", name: "invite", class: "mono", required: true, autofocus: true,
    spellcheck: "false", autocomplete: "off", placeholder: "capsa-invite:…",
  });
  return askForm("Join a friend", "Continue", check,
    h("p", {}, "If a friend has invited you, you can join their network and keep all your backups. Nothing changes before you confirm it in the next step."),
    h("label", { for: invite.id }, "Your friend's invite"), invite);
}

function askForConsent({ invite, founder }) {
  const network = networkOf(founder);
  // The attempt is followed from here, because it also goes on if the dialog is closed before the node has answered.
  async function start() {
    followJoining(await call("POST", JOIN, { invite }));
  }
  return askForm(`Join ${network}?`, "Join with my backups", start,
    h("ul", {},
      h("li", {}, "You keep your 24 words, files, snapshots, schedules and targets."),
      h("li", {}, `The members of ${network} then store encrypted copies of your backups, and this computer stores theirs.`),
      h("li", {}, "Folders are no longer published, and older versions of capsa cannot open this data directory or its targets."),
      h("li", {}, "The node restarts, which interrupts a running backup.")));
}

async function followJoining(started) {
  if (isFollowing) return;
  isFollowing = true;
  try {
    const status = await whileShowing(`Joining ${networkOf(started.founder)}`, waitForOutcome(started),
      h("p", { role: "status" }, "The node stops, changes networks and starts again. With many backups, this takes some minutes. Leave this computer on."),
      h("p", { class: "note" }, "This page continues by itself. If it does not, open capsa from the menu or type ", h("code", {}, "capsa web"), ", and go to Network to see the result."));
    // The health status at the top of the page may still say that the node does not answer.
    dispatchEvent(new Event("capsa:changed"));
    if (status.state === "failed") await showFailure(status);
    if (status.state === "joined") await settleIn(status);
  } catch (problem) {
    notifyProblem(problem);
  } finally {
    isFollowing = false;
    dispatchEvent(new Event("capsa:changed"));
  }
}

// Show a dialog until the promise `work` has ended, and return its result. Closing the dialog does not stop the work.
async function whileShowing(title, work, ...content) {
  const dialog = openDialog(title, ...content);
  try {
    return await work;
  } finally {
    dialog.close();
  }
}

async function waitForOutcome(status) {
  while (status.state === "running") {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
    try {
      status = await call("GET", JOIN);
    } catch (problem) {
      // A request that got no answer, or only a part of one, has no status.
      const isRestarting = !problem.status || problem.status === 503;
      if (!isRestarting) throw problem;
    }
  }
  return status;
}

// Open a dialog with the button Done, and any further `buttons`. The promise ends when it is closed.
function inform(title, content, ...buttons) {
  const dialog = openDialog(title, ...content, h("footer", {}, button("Done", () => dialog.close()), buttons));
  return whenClosed(dialog);
}

async function showFailure({ founder, problem, hint }) {
  await inform(`You have not joined ${networkOf(founder)}`, [
    h("div", { class: "outcomes" }, warning(problem, hint)),
    h("p", {}, "Your backups and your network are as they were."),
  ]);
  await call("DELETE", JOIN);
}

async function settleIn({ founder, offer }) {
  const title = `You have joined ${networkOf(founder)}`;
  if (offer) await offerCopies(title, offer);
  const finishing = call("POST", `${JOIN}/finish`).then(({ targets }) => targets.map(targetOutcome), unfinished);
  const outcomes = await whileShowing(title, finishing, h("p", { role: "status" }, "Your disks and other targets are being updated …"));
  await inform(title, [
    h("p", {}, "You have kept all your backups. The node now sends them to the members, and the sentence at the top of the page says when they are safe."),
    h("div", { class: "outcomes" }, outcomes),
    h("p", {}, h("strong", {}, "Make a new recovery kit. "), "Your 24 words are the same, but your old kit does not lead to the new network."),
  ], button("Show the new recovery kit", doing(printKit), { look: "primary", autofocus: true }));
}

// Offer a number of copies that the new network can give. The promise ends when the person has decided.
function offerCopies(title, { copies, holders, suggested }) {
  const computers = count(suggested, "other computer");
  const accept = doing(async () => {
    await call("PUT", "/settings/copies", { copies: suggested });
    dialog.close();
  });
  const dialog = openDialog(title,
    h("p", {}, `You have asked for copies on ${count(copies, "other computer")}. In this network, ${count(holders, "other computer offers", "other computers offer")} space.`),
    h("p", {}, `Keep copies on ${computers} instead?`),
    h("p", { class: "note" }, "You can change this number later under Settings."),
    h("footer", {},
      button(`Leave it at ${copies}`, () => dialog.close()),
      button(`Keep them on ${computers}`, accept, { look: "primary", autofocus: true })));
  return whenClosed(dialog);
}

function targetOutcome({ name, state, failure, hint, warnings }) {
  if (state === "absent") return warning(`${name} is not connected.`, "It still restores your backups, and is updated when you connect it.");
  if (state === "failed") return warning(`The update of ${name} is not complete.`, failure, hint, ...warnings);
  return warnings.length > 0 ? warning(`${name} was updated.`, ...warnings) : good(`${name} was updated.`);
}

const unfinished = (problem) => [warning("Your targets have not been updated yet.", sentences(problem), "capsa tries again when you next open Network.")];
