// Set, change and remove the passphrase, and let the node unlock the keys without asking for it.

import { call, Problem } from "./api.js";
import { askForm, button, field, h, notify } from "./dom.js";

const PLACES = {
  keychain: "capsa puts your keys into this computer's keychain, which is unlocked when you log in.",
  file: "This computer has no keychain for capsa, so the passphrase is saved in a file. Anyone who can read this disk can then read and remove all your files: allow it if the disk is encrypted.",
};

const secret = (name, label, autocomplete, autofocus) => field(name, label, { type: "password", required: true, autocomplete, autofocus });

// The promise says whether the person allowed it.
export async function allowUnattended() {
  const { offered_place: place } = await call("GET", "/settings");
  return askForm("Let capsa unlock your keys", "Allow it", ({ passphrase }) => call("PUT", "/settings/unattended", { passphrase, place }),
    h("p", {}, "A backup needs your keys while you are not there to type the passphrase."), h("p", {}, PLACES[place]),
    secret("passphrase", "Passphrase", "current-password", true));
}

const newFields = (autofocus) => [secret("fresh", "New passphrase", "new-password", autofocus), secret("again", "Repeat the new passphrase", "new-password")];

function newOf({ fresh, again }) {
  if (fresh !== again) throw new Problem({ title: "The two new passphrases differ." });
  return fresh;
}

// Confirm a new passphrase, and make sure that scheduled backups can still unlock the keys.
async function afterChange({ warning }) {
  notify(`The new passphrase is set. ${warning}`.trim(), warning ? { seconds: 60 } : {});
  const { folders, unattended } = await call("GET", "/local/backups");
  if (!unattended && folders.some(({ state }) => state !== "stopped")) await allowUnattended();
}

export async function changePassphrase(has) {
  const send = (typed) => call("PUT", "/settings/passphrase", { old: typed.old ?? "", new: newOf(typed) });
  const forgotten = ({ target }) => {
    target.closest("dialog").close();
    return resetPassphrase();
  };
  const done = await askForm(has ? "Change the passphrase" : "Set a passphrase", "Save", send,
    h("p", {}, "The passphrase applies only to this computer. If you forget it, your 24 recovery words set a new one."),
    has && secret("old", "Current passphrase", "current-password", true), ...newFields(!has),
    has && h("p", {}, button("I forgot it …", forgotten, { look: "plain" })));
  if (done) await afterChange(done);
}

// Set a new passphrase with the recovery words, which also unlocks the keys. The promise says whether that was done.
export async function resetPassphrase() {
  if (!(await call("GET", "/to-do")).local) {
    throw new Problem({ title: "Your 24 recovery words set a new passphrase, but only at the computer that runs capsa. Open capsa there, from its menu." });
  }
  const send = (typed) => call("POST", "/settings/passphrase/reset", { words: typed.words, new: newOf(typed) });
  const done = await askForm("Set a new passphrase", "Save", send,
    h("p", {}, "Your 24 recovery words prove that these files are yours. The files and the words stay the same."),
    h("div", { class: "field" }, h("label", { for: "field-words" }, "Recovery words"),
      h("textarea", { id: "field-words", name: "words", rows: 4, required: true, autofocus: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false" })),
    ...newFields(false));
  if (done) await afterChange(done);
  return done !== null;
}

export const removePassphrase = () => askForm("Remove the passphrase", "Remove it", ({ old }) => call("PUT", "/settings/passphrase", { old, new: null }),
  h("p", {}, "Anyone who can read this computer's disk can then read all your files."), secret("old", "Current passphrase", "current-password", true));
