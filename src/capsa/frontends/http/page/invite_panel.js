// An invite, to be sent, copied, saved or scanned.

import { call } from "./api.js";
import { button, h, notify, notifyProblem } from "./dom.js";
import { day } from "./format.js";
import { warning } from "./paste_field.js";
import { drawCode } from "./qr_drawing.js";

const KEPT = "invite";

export const makeInvite = () => call("POST", "/invites", { expires: "14d" });

// Return a message for the invited person. It names no web site, because capsa has no public download.
export const inviteMessage = ({ invite, expires }) => `I would like us to keep each other's files safe with capsa: each of us keeps encrypted copies for the other.

1. Install capsa. It has no public download, so tell me whether you use Windows, macOS or Linux, and I will send you the program and its installation guide.
2. Open capsa from your computer's menu, or type "capsa web" in a terminal.
3. Choose “I was invited”, and paste this whole message. If you use capsa already, choose “Join a friend” under Network instead.

The invite is only for you. It works once, until ${day(expires)}:

${invite}
`;

export const INSTALL_NOTE = "If the person does not have capsa yet, also send the program, and the Install guide from its manual.";

// Copy a text; where the browser copies nothing by itself, as without a safe connection, mark it in `field`.
export async function copyText(text, field) {
  try {
    await navigator.clipboard.writeText(text);
    notify("Copied. Send it in a private message.");
  } catch {
    field.value = text;
    field.select();
    notify("Copy the selected text.");
  }
}

// Fill `place` with an invite for one person: the last one that this tab made, or a button that makes one.
export function showInvite(place, label = "Make an invite", look = "primary") {
  const kept = JSON.parse(sessionStorage.getItem(KEPT) ?? "null");
  if (kept && new Date(kept.expires) > new Date()) return show(place, kept);
  place.replaceChildren(button(label, make, { look, picture: "plus" }));

  async function make(event) {
    event.target.disabled = true;
    try {
      const made = await makeInvite();
      sessionStorage.setItem(KEPT, JSON.stringify(made));
      show(place, made);
    } catch (problem) {
      notifyProblem(problem);
      event.target.disabled = false;
    }
  }
}

export const forgetInvite = () => sessionStorage.removeItem(KEPT);

function show(place, made) {
  const { invite, expires } = made;
  const field = h("textarea", { readonly: true, rows: 4, "aria-label": "The invite", onfocus: () => field.select() }, invite);
  const code = h("div", { class: "code" });
  const file = URL.createObjectURL(new Blob([`${invite}\n`], { type: "text/plain" }));
  place.replaceChildren(made.warning ? warning(made.warning, "For another household, have your router forward a port (see Router under Settings), and then make another invite.") : "", h("div", { class: "invite" }, code, h("div", {}, field,
    h("div", { class: "actions note" },
      button("Copy as a message", () => copyText(inviteMessage(made), field), { look: "primary" }),
      navigator.share && button("Send", () => navigator.share({ text: inviteMessage(made) }).catch(() => {}), { picture: "share" }),
      h("a", { class: "button", href: file, download: "capsa-invite.txt" }, "Save as a file"),
      button("Make another invite", () => { forgetInvite(); showInvite(place); }, { look: "plain" })),
    h("p", { class: "note" }, `It lets one person join, until ${day(expires)}. Send it over a private channel. They open capsa, choose “I was invited”, and paste it, or scan the code. ${INSTALL_NOTE}`))));
  drawCode(code, invite, "The invite as a code to scan").catch(notifyProblem);
}
