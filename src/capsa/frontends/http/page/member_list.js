// The people of the network: who invited them, their computers, and what can be done about these.

import { call } from "./api.js";
import { button, h } from "./dom.js";
import { day, since, until } from "./format.js";
import { openAbsence } from "./planned_absence.js";
import { openRemoval, openTheft } from "./revoke.js";

export class People {
  // `status` is that of this computer; `changed` is called when a person changed something here.
  constructor(status, changed) {
    Object.assign(this, { status, changed, shown: "", place: h("section", { "aria-label": "People" }) });
  }

  // Ask who is a member, and show it; `nodes` are the computers as `GET /peers` tells of them.
  async look(nodes) {
    const { members } = await call("GET", "/members");
    const away = new Map(nodes.map((node) => [node.node, node.away_until]));
    const lines = members.map((person) => this.tell(person, members, away));
    const text = JSON.stringify(lines);
    if (text === this.shown) return;
    this.shown = text;
    const focused = this.place.contains(document.activeElement) && document.activeElement.getAttribute("aria-label");
    const heading = h("h2", { tabindex: "-1" }, "People"); // takes the focus of a button that is gone
    this.place.replaceChildren(heading, h("ul", { class: "sheet people" }, lines.map((line) => this.show(line))));
    if (focused) (this.place.querySelector(`[aria-label="${CSS.escape(focused)}"]`) ?? heading).focus();
  }

  // What is said of a person, and what may be done.
  tell(person, members, away) {
    const own = person.owner === this.status.owner;
    const me = members.find((one) => one.owner === this.status.owner);
    const inviter = members.find((one) => one.owner === person.inviter);
    const by = !person.inviter ? "founded this network" : inviter ? `invited by ${inviter === me ? "you" : inviter.name}` : "invited by a former member";
    return {
      person,
      own,
      about: `${by}, ${day(person.since)}`,
      removable: !own && !person.leads && Boolean(me?.leads || person.inviter === me?.owner),
      computers: person.devices.map((device) => {
        const here = device.node === this.status.node;
        return { device, here, name: nameOf(device, person, own, here), state: stateOf(device, here, away.get(device.node)), away: away.get(device.node) };
      }),
    };
  }

  show({ person, own, about, removable, computers }) {
    return h("li", {},
      h("div", { class: "person" },
        h("p", {}, h("strong", {}, person.name || "Without a name"), own && " (you)", h("span", { class: "quiet" }, about)),
        removable && button("Remove from the network …", () => openRemoval(person, this.changed), { look: "plain", "aria-label": `Remove from the network …: ${person.name}` })),
      h("ul", {}, computers.map((one) => h("li", {},
        h("p", {}, one.name, h("span", { class: one.device.state === "alive" ? "good" : "warn" }, one.state)),
        own && (one.here
          ? button(one.away ? "Change …" : "It will be away until …", () => openAbsence(one.away, this.changed), { look: "plain", "aria-label": one.away ? "Change …: until when this computer is away" : "It will be away until …: this computer" })
          : button("It was lost or stolen …", () => openTheft(one.device, one.name, person.leads, this.changed), { look: "plain", "aria-label": `It was lost or stolen …: ${one.name}` }))))));
  }
}

// Most people never name their computer: it is then called as they are.
function nameOf({ name, since: begun }, person, own, here) {
  if (here) return "This computer";
  if (name && name !== person.name) return name;
  return person.devices.length > 1 ? `Computer since ${day(begun)}` : own ? "Your computer" : "Computer";
}

function stateOf({ state, seen }, here, away) {
  if (away) return `away until ${until(away)}`;
  if (here || state === "alive") return "online";
  return seen ? `last seen ${since(seen)}` : "not seen yet";
}
