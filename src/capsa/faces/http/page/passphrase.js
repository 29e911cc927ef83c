// Set, change and remove the passphrase, and let the node open the keys without asking for it.

import { call, Problem } from "./api.js";
import { askForm, field, h, notify } from "./dom.js";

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

export async function changePassphrase(has) {
  const send = ({ old = "", fresh, again }) => {
    if (fresh !== again) throw new Problem({ title: "The two new passphrases differ." });
    return call("PUT", "/settings/passphrase", { old, new: fresh });
  };
  if (!await askForm(has ? "Change the passphrase" : "Set a passphrase", "Save", send,
    h("p", {}, "The passphrase applies only to this computer. If you forget it, your 24 recovery words still bring everything back."),
    has && secret("old", "Current passphrase", "current-password", true), secret("fresh", "New passphrase", "new-password", !has), secret("again", "Repeat the new passphrase", "new-password"))) return;
  notify("The new passphrase is set.");
  const { folders, unattended } = await call("GET", "/local/backups");
  if (!unattended && folders.some(({ state }) => state !== "stopped")) await allowUnattended();
}

export const removePassphrase = () => askForm("Remove the passphrase", "Remove it", ({ old }) => call("PUT", "/settings/passphrase", { old, new: null }),
  h("p", {}, "Anyone who can read this computer's disk can then read all your files."), secret("old", "Current passphrase", "current-password", true));
