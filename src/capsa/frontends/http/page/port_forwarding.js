// Whether other households can reach this computer through its router, and how members can reconnect.

import { call } from "./api.js";
import { askForm, button, field, h, notify, notifyProblem } from "./dom.js";

export const ROUTER_NOTE = "Of two households, at least one must accept incoming connections. capsa forwards one port, only on the router that this computer uses now. The port is for members' nodes, and never exposes the web UI.";

export const routerLines = ({ map_port: wanted, state, sentence, advice }) => [
  h("p", { class: { open: "good", failed: "warn", elsewhere: "warn" }[state] ?? "quiet" }, sentence),
  (!wanted || advice !== "") && h("p", { class: "note" }, wanted ? advice : ROUTER_NOTE),
].filter(Boolean);

// The choices that remain if no household accepts connections. They are unfolded once this router `hasFailed`.
export const otherWays = (hasFailed) => h("details", { class: "unreachable", open: hasFailed }, h("summary", {}, "If neither household can be reached"),
  h("p", {}, "One computer in the network must accept connections from the internet. If neither router allows that, you have three choices:"),
  h("ul", {},
    h("li", {}, h("strong", {}, "A third computer. "), "Invite a household whose router lets connections in, and enter its contact card under Network, “Reconnect a member”. Its computer passes on the traffic between the two of you, and cannot read it."),
    h("li", {}, h("strong", {}, "A relay. "), "Run capsa on a small rented server with a public address, and invite it in the same way. It only passes on the encrypted traffic, and need not store anything."),
    h("li", {}, h("strong", {}, "A VPN. "), "Connect both computers with a VPN such as Tailscale or WireGuard, and then make a new invite. No router needs to be changed.")),
  h("p", { class: "note" }, "The Networking guide in the manual has the steps."));

// Return the button that asks the router, and the one that stops that; each only where it makes sense.
export function routerButtons({ map_port: wanted, state }) {
  const turn = (label, on) => button(label, async ({ target }) => {
    target.disabled = true;
    await call("PUT", "/router", { map_port: on }).catch(notifyProblem);
    target.disabled = false;
    dispatchEvent(new Event("capsa:changed"));
  });
  const asking = { off: "Ask the router", failed: "Try again", elsewhere: "Use this router instead" }[state];
  // To try again is no consent: the computer may be at another router by now.
  return [asking && turn(asking, state === "failed" ? undefined : true), wanted && turn("Stop asking the router", false)];
}

export const askHost = (host) => askForm("Set a host name", "Save", (values) => call("PUT", "/router", { host: values.host.trim() }),
  h("p", {}, "If both households get a new IP address at the same time, their computers can no longer find each other. A dynamic DNS name prevents that, and many routers offer one."),
  field("host", "Host name", { value: host, placeholder: "home.example.net", spellcheck: "false", autofocus: true }));

export const pasteCard = () => askForm("Reconnect a member", "Connect", async ({ card }) => {
  const { reached } = await call("POST", "/card", { card });
  if (!reached.length) throw new Error("No member answers at the addresses on this card. capsa keeps trying them.");
  notify(`Connected to ${new Intl.ListFormat("en").format(reached)}.`);
}, h("p", {}, "If a member's computer is on, but is shown as offline here, its address may have changed. Or somebody whom you invited cannot reach you. Ask for the contact card on their Network page."),
h("label", { for: "card" }, "Their contact card"), h("textarea", { id: "card", name: "card", class: "mono", required: true, spellcheck: "false", autofocus: true }));
