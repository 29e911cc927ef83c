// The network: who takes part, where, how full their computers are, and what would be lost without them.

import { call } from "./api.js";
import { openCard } from "./contact_card.js";
import { button, h } from "./dom.js";
import { follow } from "./events.js";
import { since, size, until } from "./format.js";
import { openInvite } from "./invite_dialog.js";
import { joinFriend, resumeJoining } from "./join_network.js";
import { tellLoss } from "./loss_estimate.js";
import { People } from "./member_list.js";
import { housesOf } from "./network_layout.js";
import { aloneOf, Picture } from "./network_map.js";
import { otherWays, pasteCard } from "./port_forwarding.js";
import { showKeeping } from "./storage_balance.js";

export const title = "Network";
export const icon = "network";

const ALONE = "Only you so far. Invite a person: you then keep each other's files.";
const HINT = "Click a house or a person to see what you would lose without them.";

export async function show(_place, main) {
  const [status, { nodes }, { local }] = await Promise.all([call("GET", "/status"), call("GET", "/peers"), call("GET", "/to-do")]);
  const ground = h("div", { class: "ground" });
  const answer = h("p", { class: "answer", role: "status" });
  const ways = h("div", { class: "sheet", hidden: true });
  const list = h("div", { class: "homes" });
  const keeping = h("section", { "aria-label": "What is kept" });
  const people = new People(status, () => look());
  const joinButton = button("Join a friend", joinFriend);
  main.append(
    h("div", { class: "headline" }, h("h1", {}, "Network"), h("div", { class: "actions" }, button("Reconnect a member", pasteCard), button("Contact card", openCard), joinButton, button("Invite a person", openInvite, { look: "primary", picture: "plus" }))),
    h("div", { class: "sheet" }, ground, answer), ways, list, people.place, keeping);

  const here = status.node;
  let houses = [];
  let shown = "";
  let chosen = "";
  let flows = new Map();
  const picture = new Picture(ground, ask);
  update(nodes);
  if (local) resumeJoining();

  function update(known) {
    joinButton.hidden = !local || known.some((node) => node.owner !== status.owner);
    houses = housesOf(known, here);
    const text = JSON.stringify(known.map((node) => [node.node, node.name, node.zone, node.state, size(node.free), size(node.capacity), describe(node)]));
    if (text === shown) return;
    shown = text;
    picture.show(houses, here, describe, chosen);
    const focused = list.contains(document.activeElement) && document.activeElement.getAttribute("aria-label");
    list.replaceChildren(...houses.map(showHouse));
    if (focused) list.querySelector(`[aria-label="${CSS.escape(focused)}"]`)?.focus();
    if (!answer.dataset.asked) answer.replaceChildren(known.length > 1 ? HINT : ALONE);
    showFlows();
  }

  // Whether the other routers are closed cannot be seen from here: only that nobody answers, and this one is not open.
  async function showWays(known) {
    const guests = known.filter((node) => node.owner !== status.owner);
    const isCutOff = guests.length > 0 && guests.every((node) => node.state !== "alive");
    const state = isCutOff ? (await call("GET", "/router")).state : "open";
    if (state !== ways.dataset.state) ways.replaceChildren(otherWays(state === "failed"));
    ways.dataset.state = state;
    ways.hidden = state === "open";
  }

  function describe(node) {
    if (node.node === here) return "this computer";
    if (node.state !== "alive" && node.away_until) return `away until ${until(node.away_until)}`;
    if (node.state === "alive") return node.owner === status.owner ? "also yours" : "";
    return node.seen ? `offline since ${since(node.seen)}` : "not seen yet";
  }

  function showHouse(house) {
    const name = house.name || `${house.nodes[0].name}'s household`;
    return h("section", { class: "home" }, h("h2", {}, name),
      h("ul", {}, house.nodes.map((node) => h("li", { "data-node": node.node, class: node.state === "alive" ? null : "off" },
        h("strong", {}, node.name), h("span", { class: "state" }, describe(node) || "online"),
        h("span", { class: "room" }, roomOf(node)), h("span", { class: "rate" }),
        house.nodes.length > 1 && asking("What if it is lost?", `The computer of ${node.name}`, aloneOf(node))))),
      asking(house.nodes.length > 1 ? "What if all are lost?" : "What if it is lost?", name, house));
  }

  function asking(text, subject, what) {
    return button(text, () => ask(what), { look: "plain", "aria-label": `${subject}: ${text}` });
  }

  function showFlows() {
    for (const line of list.querySelectorAll("[data-node]")) {
      const flow = flows.get(line.dataset.node);
      const told = flow ? [flow.sending && `gets ${size(flow.sending)} a second`, flow.receiving && `sends ${size(flow.receiving)} a second`] : [];
      line.querySelector(".rate").textContent = told.filter(Boolean).join(", ");
    }
  }

  async function ask(house) {
    answer.dataset.asked = "yes";
    chosen = house.key;
    picture.show(houses, here, describe, chosen);
    answer.replaceChildren("Counting …");
    try {
      const loss = await call("POST", "/what-if", { names: house.nodes.map((node) => node.node) });
      answer.replaceChildren(...tellLoss(house, loss, here));
    } catch (problem) {
      answer.replaceChildren(problem.message);
    }
    answer.scrollIntoView({ block: "nearest" });
  }

  const look = async () => {
    try {
      const known = (await call("GET", "/peers")).nodes;
      update(known);
      await people.look(known);
      await showWays(known);
      await showKeeping(keeping);
    } catch { /* the sentence of the page's frame says so */ }
  };
  const ends = [
    follow("/events", ["node", "health"], look, look),
    follow("/traffic", ["traffic"], (told) => {
      if (flows.size && !told.length) look(); // all came to rest: how full is everybody now?
      flows = new Map(told.map((flow) => [flow.node, flow]));
      picture.flow(told);
      showFlows();
    }),
    () => picture.end(),
  ];
  return () => ends.forEach((end) => end());
}

function roomOf({ free, capacity }) {
  return capacity ? `${size(free)} of ${size(capacity)} free for others` : "keeps nothing for others";
}
