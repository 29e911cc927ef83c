// Let a phone in the same network sign in to the web UI.

import { call } from "./api.js";
import { button, h, notify, notifyProblem, openDialog } from "./dom.js";
import { dayAndTime } from "./format.js";
import { drawCode } from "./qr_drawing.js";

export async function letPhoneIn() {
  const { node } = await call("GET", "/status");
  const { url, until, fingerprint } = await call("POST", "/phones", { node, for: "1h" });
  const code = h("div", { class: "code" });
  const shut = () => call("DELETE", "/phones").then(() => { dialog.close(); notify("Phones no longer have access."); }, notifyProblem);
  const dialog = openDialog("Open this page on your phone",
    h("div", { class: "invite" }, code, h("ol", {},
      h("li", {}, "Join the same Wi-Fi with the phone."),
      h("li", {}, "Scan this code with its camera, within ten minutes. It signs in one phone."),
      h("li", {}, "The phone warns that the connection is not private. Continue anyway: the connection is encrypted, but this computer's certificate is self-signed."))),
    h("p", { class: "note" }, "To be sure that nobody intercepts the connection, look at the certificate behind the warning. Its SHA-256 fingerprint begins with ", h("code", {}, fingerprint), "."),
    h("p", { class: "note" }, `Phones have access until ${dayAndTime(until)}.`),
    h("footer", {}, button("End phone access", shut), button("Done", () => dialog.close(), { look: "primary" })));
  await drawCode(code, url, "The address of this page for a phone, as a code to scan");
}
