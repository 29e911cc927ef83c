// A list of any length: only the rows that can be seen are elements. It scrolls with the page, and obeys the keyboard.
// Where the style sheet gives a width of tiles, `per` of them stand beside each other.

import { h } from "./dom.js";

const SPARE = 8; // rows above and below what is seen
const TILES_AT_ONCE = 15; // in one frame of scrolling: a whole screen of them would hold up the page

// `make(act)` returns a row with its `cells`, and `fill(row, index)` has it say what it should; rows are used again.
// `act(name, index)` does "open", "remove", "details", "pick", "reach", "all" or "up"; `click(event, index)` hears of clicks.
export class Rows {
  constructor({ label, head, make, fill, act, click }) {
    Object.assign(this, { make, fill, act, count: 0, active: 0, shown: new Map(), spare: [] });
    this.space = h("div", { class: "space", role: "rowgroup" });
    this.element = h("div", { class: "rows", role: "grid", "aria-label": label, "aria-multiselectable": "true", onkeydown: (event) => this.press(event), onfocusin: (event) => this.enter(event) },
      h("div", { role: "rowgroup", class: "head" }, h("div", { role: "row", "aria-rowindex": 1 }, head)), this.space);
    const hear = (event) => {
      const row = event.target.closest("[role=row]");
      if (row && !event.target.closest("button")) click(event, row.index);
    };
    this.space.addEventListener("click", hear);
    this.space.addEventListener("contextmenu", hear);
    this.look = () => { this.frame ??= requestAnimationFrame(() => { this.frame = null; this.draw(this.per > 1 ? TILES_AT_ONCE : Infinity); }); };
    addEventListener("scroll", this.look, { passive: true });
    this.resize = () => { this.measure(); this.look(); };
    addEventListener("resize", this.resize);
  }

  end() {
    removeEventListener("scroll", this.look);
    removeEventListener("resize", this.resize);
  }

  measure() {
    const style = getComputedStyle(this.element);
    const tile = parseFloat(style.getPropertyValue("--tile"));
    this.per = tile ? Math.max(2, Math.floor(this.space.clientWidth / tile)) : 1;
    this.height = parseFloat(style.getPropertyValue("--row")) || 48;
  }

  place(index) {
    return Math.floor(index / this.per) * this.height;
  }

  // Show so many rows anew. With `active`, that one is the one that the keyboard is at.
  update(count, active = this.active) {
    const focused = this.space.contains(document.activeElement);
    this.count = count;
    this.active = Math.max(0, Math.min(active, count - 1));
    this.element.setAttribute("aria-rowcount", count + 1);
    for (const [index, row] of this.shown) { // rows that stay keep their pictures
      if (index < count) row.element.setAttribute("tabindex", index === this.active ? 0 : -1);
      else this.drop(index);
    }
    this.refill();
    this.measure();
    this.draw();
    if (focused) this.go(this.active);
  }

  // Have no rows: something else is shown instead.
  clear() {
    this.count = this.active = 0;
    for (const index of this.shown.keys()) this.drop(index);
  }

  // Have the rows in sight say again what they should.
  refill() {
    for (const [index, row] of this.shown) this.fill(row, index);
  }

  range() {
    const above = -this.space.getBoundingClientRect().top;
    const first = Math.floor(above / this.height);
    return [Math.max(0, first) * this.per, Math.min(this.count, Math.ceil((above + innerHeight) / this.height) * this.per)];
  }

  drop(index) {
    this.spare.push(this.shown.get(index));
    this.shown.delete(index);
  }

  // Show the rows in sight; of those that are new, `most` now and the others in the next frames.
  draw(most = Infinity) {
    const form = `${this.height} ${this.per}`;
    if (form !== this.form) for (const index of this.shown.keys()) this.drop(index); // the window changed
    this.form = form;
    this.space.style.height = `${Math.ceil(this.count / this.per) * this.height}px`;
    const [first, last] = this.range();
    const wanted = new Set([this.active]);
    for (let index = Math.max(0, first - SPARE); index < Math.min(this.count, last + SPARE); index++) wanted.add(index);
    for (const index of this.shown.keys()) if (!wanted.has(index)) this.drop(index);
    const isSpare = (index) => Number(index !== this.active && (index < first || index >= last));
    const later = [...wanted].filter((index) => !this.shown.has(index)).sort((one, other) => isSpare(one) - isSpare(other)).slice(most);
    for (const index of later) wanted.delete(index);
    if (later.length) this.look();
    const rows = [...wanted].filter((index) => index < this.count).sort((one, other) => one - other).map((index) => this.shown.get(index) ?? this.show(index));
    for (const row of this.spare) row.element.remove();
    this.order(rows);
  }

  // Put the elements into the order of the rows, by which a screen reader goes. Rows that were there stay in place, as
  // one of them may have the focus.
  order(rows) {
    let at = this.space.firstChild;
    for (const row of rows) {
      while (!row.fresh && at !== row.element) {
        const next = at.nextSibling;
        this.space.append(at);
        at = next;
      }
      if (at === row.element) at = at.nextSibling;
      else this.space.insertBefore(row.element, at);
      row.fresh = false;
    }
  }

  show(index) {
    const row = this.spare.shift() ?? this.create();
    const { element } = row;
    row.fresh = true;
    row.index = element.index = index;
    this.fill(row, index);
    element.setAttribute("aria-rowindex", index + 2);
    element.setAttribute("tabindex", index === this.active ? 0 : -1);
    element.style.transform = `translate(${(index % this.per) * 100}%, ${this.place(index)}px)`;
    element.style.width = `${100 / this.per}%`;
    this.shown.set(index, row);
    return row;
  }

  create() {
    const row = this.make((name) => this.act(name, row.index));
    row.element = h("div", { role: "row" }, row.cells);
    return row;
  }

  go(index) {
    if (!this.count) return;
    index = Math.max(0, Math.min(index, this.count - 1));
    this.shown.get(this.active)?.element.setAttribute("tabindex", -1);
    this.active = index;
    const top = this.space.getBoundingClientRect().top + this.place(index);
    const covered = this.element.firstChild.offsetHeight;
    const below = innerHeight - parseFloat(getComputedStyle(document.body).paddingBottom);
    if (top < covered) scrollBy(0, top - covered);
    else if (top + this.height > below) scrollBy(0, top + this.height - below);
    this.draw();
    const row = this.shown.get(index).element;
    row.setAttribute("tabindex", 0);
    row.focus({ preventScroll: true });
  }

  enter(event) {
    const index = event.target.closest("[role=row]")?.index;
    if (index === undefined || index === this.active) return;
    this.shown.get(this.active)?.element.setAttribute("tabindex", -1);
    this.active = index;
    this.shown.get(index).element.setAttribute("tabindex", 0);
  }

  press(event) {
    if ((event.ctrlKey || event.metaKey) && event.key === "a") {
      event.preventDefault();
      this.act("all", this.active);
    }
    if (event.ctrlKey || event.altKey || event.metaKey || !this.space.contains(event.target)) return;
    const page = Math.max(1, Math.floor(innerHeight / this.height) - 3) * this.per;
    const aside = this.per > 1 ? { ArrowRight: 1, ArrowLeft: -1 } : {};
    const steps = { ...aside, ArrowDown: this.per, ArrowUp: -this.per, PageDown: page, PageUp: -page, Home: -this.count, End: this.count };
    const acts = { Enter: "open", " ": "pick", Delete: "remove", i: "details", Backspace: "up" };
    if (event.key in steps) {
      if (event.shiftKey) this.act("reach", this.active);
      this.go(this.active + steps[event.key]);
      if (event.shiftKey) this.act("reach", this.active);
    } else if (event.key in acts && !event.target.matches("button")) this.act(acts[event.key], this.active);
    else return;
    event.preventDefault();
  }
}
