// Draw the network map: zones as houses, the computers in them with their disk usage, and the current transfers.

import { size as showSize } from "./format.js";
import { layOut } from "./network_layout.js";

const SVG = "http://www.w3.org/2000/svg";
const RING = 2 * Math.PI;
const LINKS_MAX = 12;

function s(tag, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== null && value !== false) element.setAttribute(name, value);
  }
  element.append(...children.flat().filter(Boolean));
  return element;
}

const cut = (text, letters) => ([...text].length > letters ? `${[...text].slice(0, letters - 1).join("")}…` : text);

// One computer as a house of its own, for `choose`.
export const aloneOf = (node) => ({ key: node.node, name: "", nodes: [node] });

// The picture in `place`. It says nothing that the list beside it does not say, so screen readers skip it.
export class Picture {
  constructor(place, choose) {
    this.svg = s("svg", { "aria-hidden": "true", class: "village" });
    this.choose = choose;
    this.houses = [];
    this.flows = [];
    this.lines = new Map();
    this.observer = new ResizeObserver(() => this.draw());
    this.observer.observe(place);
    this.place = place;
    place.append(this.svg);
  }

  end() {
    this.observer.disconnect();
  }

  // `describe(node)` returns the short text under a name: that it is off, and since when. `chosen` is the key of a house
  // or of a single computer.
  show(houses, here, describe, chosen) {
    Object.assign(this, { houses, here, describe, chosen });
    this.draw();
  }

  draw() {
    const width = Math.floor(this.place.clientWidth);
    if (!width || !this.houses.length) return;
    const plan = layOut(this.houses, width);
    this.size = plan.size;
    this.places = new Map(plan.boxes.flatMap((box) => box.places.map((place) => [place.node.node, place])));
    this.svg.setAttribute("viewBox", `-2 -2 ${plan.width + 4} ${plan.height + 4}`);
    this.svg.classList.toggle("small", plan.size.cell < 100);
    this.current = s("g", { class: "flows" });
    this.lines.clear();
    this.svg.replaceChildren(
      ...plan.boxes.map((box) => this.drawHouse(box)),
      s("g", { class: "links" }, this.drawLinks()),
      this.current,
      ...[...this.places.values()].map((place) => this.drawNode(place)),
    );
    this.flow(this.flows);
  }

  drawHouse({ house, x, y, width, height, roof }) {
    const [left, right, ground, eaves] = [x + 4, x + width - 4, y + height, y + roof];
    const walls = `M${left} ${eaves}V${ground}H${right}V${eaves}`;
    const own = house.nodes.some((node) => node.node === this.here);
    return s("g", { class: `house${own ? " own" : ""}${house.key === this.chosen ? " chosen" : ""}`, onclick: () => this.choose(house) },
      s("title", {}, `What if ${house.name || house.nodes[0].name} were lost?`),
      s("path", { class: "walls", d: walls }),
      s("path", { class: "roof", d: `M${x} ${eaves}L${x + width / 2} ${y + 3}L${x + width} ${eaves}Z` }),
      s("text", { class: "zone", x: x + width / 2, y: ground + 17 }, cut(house.name, Math.floor(width / 7.5))));
  }

  drawLinks() {
    const from = this.places.get(this.here);
    if (!from || this.places.size > LINKS_MAX) return [];
    return [...this.places.values()].filter((to) => to !== from && to.node.state === "alive")
      .map((to) => s("path", { d: this.way(from, to, 0) }));
  }

  drawNode({ node, x, y }) {
    const { radius, letters } = this.size;
    const used = node.capacity ? Math.min(1, Math.max(0, 1 - node.free / node.capacity)) : 0;
    const about = this.describe(node);
    const own = node.node === this.here;
    const looks = ["node", own && "own", node.state !== "alive" && "off", node.node === this.chosen && "chosen"];
    return s("g", { class: looks.filter(Boolean).join(" "), onclick: () => this.choose(aloneOf(node)) },
      s("title", {}, `What if the computer of ${node.name} were lost?`),
      s("circle", { class: "face", cx: x, cy: y, r: radius - 3 }),
      s("circle", { class: "ring", cx: x, cy: y, r: radius }),
      used > 0 && s("circle", { class: `used${used > 0.95 ? " full" : ""}`, cx: x, cy: y, r: radius, "stroke-dasharray": `${used * RING * radius} ${RING * radius}`, transform: `rotate(-90 ${x} ${y})` }),
      s("text", { class: "initial", x, y: y + radius * 0.3 }, ([...node.name][0] ?? "?").toLocaleUpperCase()),
      s("text", { class: "name", x, y: y + radius + 17 }, cut(node.name, letters)),
      this.size.cell > 100 && s("text", { class: "about", x, y: y + radius + 32 }, about));
  }

  // A way between two circles that bends to one side, so that what comes and what goes lie beside each other.
  way(from, to, side) {
    const [dx, dy] = [to.x - from.x, to.y - from.y];
    const length = Math.hypot(dx, dy) || 1;
    const [ux, uy] = [dx / length, dy / length];
    const gap = this.size.radius + 6;
    const bend = length * 0.14 + side * 9;
    const up = dx < 0 ? 1 : -1;
    const [mx, my] = [(from.x + to.x) / 2 - uy * bend * up, (from.y + to.y) / 2 + ux * bend * up];
    return `M${from.x + ux * gap} ${from.y + uy * gap}Q${mx} ${my} ${to.x - ux * gap} ${to.y - uy * gap}`;
  }

  // Show what flows, as `/traffic` tells it; a line that goes on is not begun anew.
  flow(flows) {
    this.flows = flows;
    const from = this.places?.get(this.here);
    const now = new Set();
    for (const { node, sending, receiving } of from ? flows : []) {
      const to = this.places.get(node);
      if (!to) continue;
      for (const [kind, rate] of [["sending", sending], ["receiving", receiving]]) {
        if (!rate) continue;
        const key = `${kind} ${node}`;
        now.add(key);
        if (!this.lines.has(key)) {
          const line = s("path", { class: `flow ${kind}`, d: this.way(from, to, kind === "sending" ? 0 : 1) }, s("title", {}));
          this.lines.set(key, line);
          this.current.append(line);
        }
        const line = this.lines.get(key);
        line.style.strokeWidth = `${Math.min(6, 1.5 + Math.log10(1 + rate / 10000))}px`;
        line.firstChild.textContent = `${showSize(rate)} a second`;
      }
    }
    for (const [key, line] of this.lines) {
      if (now.has(key)) continue;
      line.remove();
      this.lines.delete(key);
    }
  }
}
