// Remove a member from the network, or revoke a lost computer. The dialogs show the consequences before they ask.

import { call } from "./api.js";
import { button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { count, list, size } from "./format.js";
import { endangered, lossLines } from "./loss_estimate.js";

const ALONE = "No other computer is on now. Leave this one on until one is: only then does it take effect.";

// `changed` is called after a change, as below.
export async function openRemoval(person, changed) {
  const name = person.name || "this person";
  const lines = (found) => {
    const several = found.leaving.length > 1;
    return [
      several && `These people will no longer be members: ${list(found.leaving.map((one) => one.name))}.`,
      found.leaving.length > 0 && `${several ? "Their computers" : `${name}'s computers`} can no longer connect to any computer in this network.`,
      found.inviters.length > 0 && `${name} remains a member until ${list(found.inviters)} removes them, too.`,
      found.staying > 0 && `${count(found.staying, "person", "people")} whom ${name} invited will stay.`,
      found.stored > 0 && `Copies that they keep for others are lost${found.kept_by ? ` (about ${size(found.kept_by)} of yours)` : ""}. The other computers make new ones.`,
      found.leaving.length > 0 && "Their own files are deleted from your computers after 30 days.",
      "What they have read or copied already stays with them.",
      ...fate(found.loss).map((line) => h("strong", { class: "bad" }, line)),
    ];
  };
  const end = (found) => found.final
    ? `This cannot be undone. ${name} can only come back as a new member, with new recovery words.`
    : `You cannot undo this. Another member can invite ${name} again.`;
  await open({ id: person.owner, title: `Remove ${name} from the network?`, go: `Remove ${name}`, lines, end, invitees: name }, (done) => {
    const what = done.inviters.length ? `${name} remains a member until ${list(done.inviters)} removes them, too.` : `${name} is removed.`;
    notify([what, ...lossLines(done.loss), !done.told && ALONE].filter(Boolean).join(" "));
  }, changed);
}

// What becomes of files that have their last copies with those who leave.
function fate(loss) {
  const rest = loss && endangered(loss) - loss.unlisted - loss.fetchable;
  return [
    ...lossLines(loss),
    loss?.fetchable && `${count(loss.fetchable, "file")} of yours (${size(loss.fetchable_size)}) will be fetched to this computer first.`,
    rest && `${count(rest, "file")} of yours cannot be fetched now, and ${loss.unknown ? "may" : "will"} be lost for good.`,
  ].filter(Boolean);
}

// `leads`: this person can remove everybody, and nobody can remove them.
export async function openTheft(device, name, leads, changed) {
  const lines = (found) => [
    "It can no longer connect to any computer in this network, or fetch files.",
    "The files that you stored from it stay yours.",
    found.stored > 0 && "Copies that it keeps for others are lost. The other computers make new ones.",
  ];
  const end = () => "This cannot be undone. If you find the computer, you must set it up again with your 24 recovery words.";
  await open({ id: device.node, title: `Was “${name}” lost or stolen?`, go: "Revoke it", lines, end, stolen: true }, (done) => advise(name, leads, done), changed);
}

// Show what `POST /revocations` would do, and do it if the person says so.
async function open({ id, title, go, lines, end, stolen = false, invitees }, tell, changed) {
  const effects = h("ul", { class: "effects", "aria-live": "polite" });
  const last = h("strong", {});
  const wrong = h("p", { class: "bad", role: "alert" });
  const all = h("input", { type: "checkbox", onchange: () => { wrong.replaceChildren(); look().catch(fail); } });
  const more = h("label", { class: "row", hidden: true }, all, `Also remove everybody who came through ${invitees}`);
  let found, refused = false;

  // First what is known at once; the loss follows, since it may take long to find.
  async function look(now = true) {
    if (now) doing.disabled = true;
    const everybody = all.checked;
    const next = await call("POST", "/revocations/preview", { id, with_invitees: everybody, now });
    if (everybody !== all.checked) return; // the box was clicked again, which asks again
    found = next;
    effects.replaceChildren(...[!found.changed && "This was done before.", ...lines(found)].filter(Boolean).map((line) => h("li", {}, line)));
    last.textContent = end(found);
    if (found.staying) more.hidden = false;
    if (!now) return;
    doing.disabled = false;
    if (!stolen) look(false).catch(fail);
  }

  const fail = (problem) => wrong.replaceChildren([problem.message, problem.hint].filter(Boolean).join(" "));

  async function act() {
    doing.disabled = true;
    wrong.replaceChildren();
    try {
      const lose = stolen || refused ? null : found.loss ? endangered(found.loss) - found.loss.fetchable : 0;
      if (found.loss?.fetchable) last.textContent = "Fetching the last copies …";
      const done = await call("POST", "/revocations", { id, stolen, lose, with_invitees: all.checked, devices: found.devices.map((one) => one.node) });
      dialog.close();
      tell(done);
    } catch (problem) {
      fail(problem);
      const before = found.devices.length;
      await look().catch(fail); // others may leave now, or a part of it was done
      refused = !stolen && problem.status === 409 && found.devices.length === before; // so it was for files that may be lost
      if (refused) doing.textContent = `${go}, even if files are lost`;
    }
    changed();
  }

  const doing = button(go, act, { look: "danger" });
  try {
    await look();
  } catch (problem) {
    notifyProblem(problem);
    return;
  }
  const dialog = openDialog(title, effects, more, h("p", {}, last), wrong,
    h("footer", {}, button("Cancel", () => dialog.close(), { autofocus: true }), doing));
}

// What whoever has the computer can still do, and what helps against that.
function advise(name, leads, { told, loss }) {
  const dialog = openDialog("It is revoked",
    h("p", {}, `“${name}” can no longer connect to anybody here.`, !told && ` ${ALONE}`),
    ...lossLines(loss).map((line) => h("p", { class: "bad" }, line)),
    h("h3", {}, "Whoever has it may still"),
    h("ul", { class: "effects" },
      h("li", {}, h("strong", {}, "Read what is on its disk"), ", unless that is encrypted and was locked."),
      h("li", {}, h("strong", {}, "Pretend to be you"), ", if capsa had no passphrase there, or they learn it. ",
        leads ? ["Then be quick: have another person take over this network from you. ", h("code", {}, "capsa help succession"), " says how."]
          : "Then ask the person who leads this network to remove you, and join again with new recovery words."),
      h("li", {}, h("strong", {}, "Use an invite"), " that is stored there. Check that you know everybody in the list of people."),
      h("li", {}, h("strong", {}, "Pass on share tokens"), " that are stored there. Members can still open your shared files with them.")),
    h("footer", {}, button("Done", () => dialog.close(), { look: "primary", autofocus: true })));
}
