// A line of days to move along: by a slider, by steps, or by choosing a day.

import { h, iconButton } from "./dom.js";
import { day, dayInFull, timeOf } from "./format.js";
import { icon } from "./icons.js";

const SLIDING_MS = 150;
const pad = (number) => String(number).padStart(2, "0");

// The day of a moment in this browser's time zone, as fields of dates have it.
function dateOf(moment) {
  const then = new Date(moment);
  return `${then.getFullYear()}-${pad(then.getMonth() + 1)}-${pad(then.getDate())}`;
}

export class TimeLine {
  // `days` are snapshots, the oldest first; `go(index)` is called when another one is chosen.
  constructor(days, go) {
    Object.assign(this, { days, go });
    const last = days.length - 1;
    const first = dateOf(days[0].created);
    const end = first === dateOf(days[last].created) ? timeOf : day;
    this.heading = h("h2", {}, "");
    this.about = h("p", { class: "quiet" });
    this.slider = h("input", { type: "range", min: 0, max: last, "aria-label": "Move through the days", oninput: () => this.slide() });
    this.field = h("input", { type: "date", min: first, max: dateOf(days[last].created), "aria-label": "Choose a day", onchange: () => this.choose() });
    this.before = iconButton("back", "Previous snapshot", () => go(this.index - 1));
    this.behind = iconButton("next", "Next snapshot", () => go(this.index + 1));
    this.element = h("div", { class: "line" },
      h("div", { class: "when" }, icon("clock"), h("div", { role: "status" }, this.heading, this.about),
        h("div", { class: "steps" }, this.before, this.field, this.behind)),
      last > 0 && h("div", { class: "slide" }, this.slider, h("div", { class: "ends quiet", "aria-hidden": "true" }, h("span", {}, end(days[0].created)), h("span", {}, end(days[last].created)))));
  }

  // Say which day is shown.
  show(index) {
    this.index = index;
    const { created, name, lacking, damaged, unchecked } = this.days[index];
    this.heading.textContent = `As it was on ${dayInFull(created)}`;
    this.about.textContent = [`at ${timeOf(created)}`, name && `“${name}”`, damaged ? "Damaged: some of its files are lost" : unchecked?.length ? `Could not be checked: some of its files may be only on ${unchecked.join(" or ")}` : lacking && "Some files had too few copies then"].filter(Boolean).join(" · ");
    this.slider.value = index;
    this.slider.setAttribute("aria-valuetext", `${dayInFull(created)}, ${timeOf(created)}`);
    this.field.value = dateOf(created);
    this.before.disabled = index === 0;
    this.behind.disabled = index === this.days.length - 1;
  }

  slide() {
    const index = Number(this.slider.value);
    this.show(index);
    clearTimeout(this.sliding);
    this.sliding = setTimeout(() => this.go(index), SLIDING_MS);
  }

  // Go to the last snapshot of a day, or else the last one before it.
  choose() {
    if (!this.field.value) return;
    this.go(Math.max(0, this.days.findLastIndex(({ created }) => dateOf(created) <= this.field.value)));
  }
}
