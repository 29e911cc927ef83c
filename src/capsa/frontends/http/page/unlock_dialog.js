// The question for the passphrase: one dialog, however many requests wait for it.

import { button, h, openDialog } from "./dom.js";

let asking = null;
let resetPassphrase;

// Set the action behind "I forgot it". Each page passes it in, because it makes requests, and api.js imports this module.
export function onForgottenPassphrase(reset) {
  resetPassphrase = reset;
}

// Resolves when `open(passphrase)` has opened the keys; throws `locked` if the person gives up.
export function unlock(open, locked) {
  asking ??= question(open, locked).finally(() => { asking = null; });
  return asking;
}

function question(open, locked) {
  return new Promise((resolve, reject) => {
    const passphrase = h("input", { type: "password", id: "passphrase", autocomplete: "current-password", required: true, autofocus: true, "aria-describedby": "passphrase-wrong" });
    const wrong = h("p", { id: "passphrase-wrong", class: "wrong", role: "alert" });
    const go = h("button", { class: "primary" }, "Unlock");
    const submit = async (event) => {
      event.preventDefault();
      go.disabled = true;
      wrong.textContent = "";
      try {
        await open(passphrase.value);
        resolve();
        dialog.close();
      } catch (problem) {
        wrong.textContent = problem.message;
        passphrase.select();
      } finally {
        go.disabled = false;
      }
    };
    const forgotten = async () => {
      try {
        if (!await resetPassphrase()) return;
        resolve();
        dialog.close();
      } catch (problem) {
        wrong.textContent = problem.message;
      }
    };
    const dialog = openDialog("Your files are locked", h("form", { onsubmit: submit },
      h("p", {}, "Your passphrase unlocks them for eight hours."),
      h("label", { for: "passphrase" }, "Passphrase"), passphrase, wrong,
      h("footer", { class: "actions" }, go, button("Not now", () => dialog.close()), button("I forgot it …", forgotten, { look: "plain" }))));
    dialog.addEventListener("close", () => reject(locked));
  });
}
