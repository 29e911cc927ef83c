// Invite a person: as a message to send, as text to copy, and as a code for a phone's camera.

import { drawCode } from "./codes.js";
import { button, h, notifyProblem, openDialog } from "./dom.js";
import { copyText, makeInvite } from "./inviting.js";
import { day } from "./words.js";

export async function openInvite() {
  let made;
  try {
    made = await makeInvite();
  } catch (problem) {
    notifyProblem(problem);
    return;
  }
  const until = day(made.expires);
  const message = `I would like us to keep each other's files safe with capsa: each of us keeps encrypted copies for the other.\n\nInstall capsa, type "capsa web", choose “I was invited”, and paste this invite. It is for you alone, works once, and until ${until}:\n\n${made.invite}\n`;
  const text = h("textarea", { id: "invite", class: "mono", readonly: true, rows: 2, spellcheck: "false", onfocus: () => text.select() });
  text.value = made.invite;
  const code = h("div", { class: "code" });
  const dialog = openDialog("Invite a person",
    h("p", {}, "This invite is for ", h("strong", {}, "one person"), `. It works once, until ${until}. Anyone who has it can join, so send it over a private channel.`),
    h("div", { class: "actions" },
      button("Copy a message with it", () => copyText(message, text), { look: "primary", autofocus: true }),
      navigator.share && button("Send …", () => navigator.share({ text: message }).catch(() => {}), { picture: "share" })),
    h("label", { for: "invite" }, "Or copy only the invite"), text,
    h("p", {}, button("Copy the invite", () => copyText(made.invite, text), { look: "plain" })),
    h("figure", {}, code, h("figcaption", { class: "quiet" }, "Or let the person scan this from your screen.")));
  dialog.classList.add("inviting");
  drawCode(code, made.invite, "The invite as a code to scan").catch(() => code.parentElement.remove()); // the text does as well
}
