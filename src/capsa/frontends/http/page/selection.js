// Several files chosen together: by their ticks, with Ctrl or Shift and the mouse, with the space bar, or by a long touch.

import { button, h, iconButton } from "./dom.js";
import { count } from "./format.js";

export class Picked {
  // `all()` returns the entries in their order, `changed()` shows the choice, `buttons(entries)` act on it.
  constructor({ all, changed, buttons }) {
    Object.assign(this, { all, changed, buttons, keys: new Set(), last: 0 });
    this.told = h("p", { role: "status" });
    this.actions = h("div", { class: "actions" });
    this.bar = h("div", { class: "picked sheet", hidden: true },
      h("div", { class: "row" }, iconButton("close", "Clear", () => this.clear()), this.told, button("Select all", () => this.takeAll(), { look: "plain" })), this.actions);
  }

  get entries() {
    return this.all().filter(({ key }) => this.keys.has(key));
  }

  toggle(index) {
    const { key } = this.all()[index];
    if (!this.keys.delete(key)) this.keys.add(key);
    this.last = index;
    this.show();
  }

  // Choose all from the last one to this.
  reach(index) {
    if (!this.keys.size) this.last = index;
    for (const { key } of this.all().slice(Math.min(this.last, index), Math.max(this.last, index) + 1)) this.keys.add(key);
    this.last = index;
    this.show();
  }

  takeAll() {
    for (const { key } of this.all()) this.keys.add(key);
    this.show();
  }

  clear() {
    this.keys.clear();
    this.show();
  }

  show() {
    this.bar.hidden = !this.keys.size;
    this.told.textContent = this.keys.size ? `${count(this.keys.size, "item")} chosen` : "";
    this.actions.replaceChildren(...(this.keys.size ? this.buttons(this.entries) : []));
    this.changed();
  }

  // Whether a click on a row was about the choice, and not to open it.
  take(event, index) {
    if (event.type === "contextmenu" && event.pointerType !== "touch") return false;
    if (event.shiftKey) this.reach(index);
    else if (event.ctrlKey || event.metaKey || event.type === "contextmenu" || (this.keys.size && event.pointerType === "touch")) this.toggle(index);
    else return false;
    event.preventDefault();
    return true;
  }
}
