// Format sizes, counts, lists and times for display.

const UNITS = ["B", "kB", "MB", "GB", "TB", "PB"];

// A size in the same form as at the command line: `999 B`, `21.5 MB`, `340 kB`.
export function size(bytes) {
  let unit = 0;
  for (; bytes >= 999.5 && unit < UNITS.length - 1; unit++) bytes /= 1000;
  return `${unit === 0 || bytes >= 100 ? Math.round(bytes) : bytes.toFixed(1)} ${UNITS[unit]}`;
}

const NAMED_MAX = 8;

export const list = (names) => names.slice(0, NAMED_MAX).join(", ") + (names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "");

const NUMBER = new Intl.NumberFormat("en"); // to make one takes longer than to use it

export const count = (number, thing, things = `${thing}s`) => `${NUMBER.format(number)} ${number === 1 ? thing : things}`;

const SPANS = [["year", 31557600], ["month", 2629800], ["week", 604800], ["day", 86400], ["hour", 3600], ["minute", 60]];

export function span(seconds) {
  for (const [name, length] of SPANS) if (seconds >= length) return count(Math.floor(seconds / length), name);
  return count(Math.max(0, Math.floor(seconds)), "second");
}

export function ago(moment, now = Date.now()) {
  const seconds = (now - new Date(moment)) / 1000;
  return seconds < 60 ? "just now" : `${span(seconds)} ago`;
}

const DAY = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "long", year: "numeric" });
const TIME = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit" });

export const day = (moment) => DAY.format(new Date(moment));
export const dayAndTime = (moment) => `${day(moment)}, ${TIME.format(new Date(moment))}`;

const IN_FULL = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", year: "numeric" });

export const dayInFull = (moment) => IN_FULL.format(new Date(moment));
export const timeOf = (moment) => TIME.format(new Date(moment));

const SOON = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "long" });

// Until when something is so; without the year where only one can be meant.
export const until = (moment, now = Date.now()) => (new Date(moment) - now < 300 * 86400000 ? SOON.format(new Date(moment)) : day(moment));

const WEEKDAY = new Intl.DateTimeFormat("en-GB", { weekday: "long" });

// Since when something is so: `18:05`, `yesterday`, `Tuesday`, `3 December 2026`.
export function since(moment, now = new Date()) {
  const then = new Date(moment);
  const days = Math.round((new Date(now).setHours(0, 0, 0, 0) - new Date(then).setHours(0, 0, 0, 0)) / 86400000);
  if (days <= 0) return TIME.format(then);
  if (days < 7) return days === 1 ? "yesterday" : WEEKDAY.format(then);
  return day(then);
}
