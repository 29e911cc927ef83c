// Invite a person: as a message to send, as text to copy, and as a code for a phone's camera.

import { call } from "./api.js";
import { askForm, button, choice, h, meanwhile, notifyProblem, openDialog } from "./dom.js";
import { day } from "./format.js";
import { copyText, INSTALL_NOTE, inviteMessage, makeInvite } from "./invite_panel.js";
import { warning } from "./paste_field.js";
import { otherWays, ROUTER_NOTE } from "./port_forwarding.js";
import { drawCode } from "./qr_drawing.js";

export const openInvite = () => invite().catch(notifyProblem);

async function invite() {
  let [made, router, { local }] = await Promise.all([makeInvite(), call("GET", "/router"), call("GET", "/to-do")]);
  if (made.warning && local && router.state === "off") {
    router = await askAboutRouter(router);
    if (!router) return;
    if (router.map_port) made = await makeInvite(); // this one has the router's public address
  }
  showInviteDialog(made, router, local);
}

// Ask whether capsa may have the router forward a port. The promise gives the router's new state, or null if the dialog
// is closed. No answer is preselected: one would open a port unasked, and the other would make a useless invite.
const askAboutRouter = (router) => askForm("Invite a person", "Make the invite",
  ({ forward }) => (forward === "yes" ? meanwhile("Asking the router …", call("PUT", "/router", { map_port: true })) : router),
  h("fieldset", {}, h("legend", {}, "Does the person live in another household?"),
    choice("radio", "forward", "Yes, ask my router to forward a port", ROUTER_NOTE, { value: "yes", required: true }),
    choice("radio", "forward", "No, or do not change my router", "This is enough if you share a Wi-Fi network or a VPN, or if the other person's router forwards a port.", { value: "no" })));

// Return the warning for an invite that may not work from another household, with what can be done about it.
function reachWarning(made, router, isLocal) {
  const remedy = router.map_port ? `${router.sentence} ${router.advice}${router.state === "open" ? "" : " Make a new invite when the router forwards a port."}`
    : `For another household, ${isLocal ? "" : "open capsa at the computer itself, "}choose “Ask the router” under Settings, and make a new invite.`;
  return h("div", { class: "reach" },
    warning(made.warning, remedy, "You can still send this invite: it also works if the other person lets capsa ask their router, and sends you their contact card."),
    router.state === "failed" && otherWays(false));
}

function showInviteDialog(made, router, isLocal) {
  const until = day(made.expires);
  const message = inviteMessage(made);
  const text = h("textarea", { id: "invite", class: "mono", readonly: true, rows: 2, spellcheck: "false", onfocus: () => text.select() });
  text.value = made.invite;
  const code = h("div", { class: "code" });
  const dialog = openDialog("Invite a person",
    made.warning !== "" && reachWarning(made, router, isLocal),
    h("p", {}, "This invite is for ", h("strong", {}, "one person"), `. It works once, until ${until}. Anyone who has it can join, so send it over a private channel.`),
    h("div", { class: "actions" },
      button("Copy as a message", () => copyText(message, text), { look: "primary", autofocus: true }),
      navigator.share && button("Send …", () => navigator.share({ text: message }).catch(() => {}), { picture: "share" })),
    h("p", { class: "note" }, INSTALL_NOTE),
    h("label", { for: "invite" }, "Or copy only the invite"), text,
    h("p", {}, button("Copy the invite", () => copyText(made.invite, text), { look: "plain" })),
    h("figure", {}, code, h("figcaption", { class: "quiet" }, "Or let the person scan this from your screen.")));
  dialog.classList.add("inviting");
  drawCode(code, made.invite, "The invite as a code to scan").catch(() => code.parentElement.remove()); // the text does as well
}
