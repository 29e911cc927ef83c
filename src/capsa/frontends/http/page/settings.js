// The settings of this computer, and the number of the owner's copies. Each change takes effect at once.

import { describeKey, describePublic, makeKey, removeKey } from "./access_keys.js";
import { call } from "./api.js";
import { askForm, button, empty, field, h, keepShowing, notify, notifyProblem } from "./dom.js";
import { follow } from "./events.js";
import { count, dayAndTime, size } from "./format.js";
import { allowUnattended, changePassphrase, removePassphrase } from "./passphrase.js";
import { letPhoneIn } from "./phone_login.js";
import { askHost, routerButtons, routerLines } from "./port_forwarding.js";
import { isRecovering } from "./replace_computer.js";

export const title = "Settings";
export const icon = "sliders";

const EVERY_MS = 5000;
const PAUSES = [1, 4, 12];
const CAUSES = { metered: "the connection is metered", battery: "the battery is low" };
const DECLINED = "copies declined";

const act = (label, work, options) => button(label, () => Promise.resolve(work()).catch(notifyProblem).then(() => dispatchEvent(new Event("capsa:changed"))), options);
const change = (values) => call("PATCH", "/settings", values);
const group = (heading, ...rows) => h("section", {}, h("h2", {}, heading), h("ul", { class: "sheet settings" }, ...rows));
const row = (name, text, ...actions) => h("li", {}, h("div", {}, h("h3", {}, name), typeof text === "string" ? h("p", { class: "quiet" }, text) : text), h("div", { class: "actions" }, ...actions));

// A row with one value, which a dialog asks for and `send`s.
const single = (name, text, about, label, attributes, send) => row(name, text, act("Change …",
  () => askForm(name, "Save", ({ value }) => send(value.trim()), h("p", {}, about), field("value", label, { required: true, autofocus: true, ...attributes })), { "aria-label": `Change … ${name}` }));

export async function show(_place, main) {
  if (!(await call("GET", "/to-do")).local) {
    main.append(h("h1", {}, title), empty("lock", "Only at the computer itself", "Open capsa there, from its menu, to see and change its settings.", h("a", { class: "button", href: "#/welcome/" }, "First steps")));
    return undefined;
  }
  return keepShowing(main, EVERY_MS, async () => {
    const [now, copies, router, { keys, public: prefixes }] = await Promise.all(["/settings", "/settings/copies", "/router", "/settings/keys"].map((path) => call("GET", path)));
    return h("div", { class: "column" }, h("h1", {}, title), space(now, copies), line(now, router), automaticPause(now), alerts(now), computer(now),
      group("Access keys", keys.map((key) => row(key.name, describeKey(key), act("Remove …", () => removeKey(key), { look: "plain", "aria-label": `Remove … ${key.name}` }))),
        row("A new key", "Lets another program, such as restic or a file manager, use a folder.", act("Make a key …", makeKey))),
      prefixes === null && group("Public files", row("Not known now", "capsa cannot look up what is public while your keys are locked, or a part of your catalog is unreadable.")),
      prefixes?.length > 0 && group("Public files", prefixes.map((prefix) => row(prefix.public, describePublic(prefix)))));
  });
}

const space = ({ capacity, used, free, in_bucket }, { copies, holders, suggested }) => group("Space and copies",
  single("Space for the others", `Up to ${size(capacity)}; they use ${used ? size(used) : "none yet"}.`,
    `${in_bucket ? "This computer stores in a bucket, which may be billed by size." : `This disk has ${size(free)} free.`} Give about as much as you store yourself, for each of your copies. If you give less than is used, nothing is deleted before it is safe elsewhere.`,
    "Gigabytes", { type: "number", min: 0, max: 1e7, step: "any", value: Number((capacity / 1e9).toPrecision(4)) }, (value) => change({ capacity: Math.round(value * 1e9) })),
  single("Copies of your files", `On ${count(copies, "other computer")}, besides this one.${suggested > copies ? ` ${suggested} would be safer.` : ""}`,
    `${count(holders, "other computer offers", "other computers offer")} space. The number also applies to the files that you have stored. A lower number deletes none of their original copies.`,
    "Other computers", { type: "number", min: 1, max: 64, value: Math.max(suggested, 1) }, (value) => call("PUT", "/settings/copies", { copies: Number(value) })));

const line = ({ limit_upload: limit, paused_until: paused }, router) => group("Internet",
  single("Upload limit", limit ? `${Number((limit * 8e-6).toPrecision(3))} Mbit/s` : "None.", "A limit leaves bandwidth for calls and video. Leave the field empty for no limit.",
    "Megabits per second", { type: "number", min: 0.16, max: 1e6, step: "any", required: false, value: limit ? Number((limit * 8e-6).toPrecision(3)) : "" }, (value) => change({ limit_upload: Math.round(value * 125000) })),
  paused ? row("Pause", h("p", { class: "warn" }, `No copies are sent until ${dayAndTime(paused)}.`), act("Resume sending", () => change({ pause: 0 })))
    : row("Pause", "Send no copies for a while.", PAUSES.map((hours) => act(count(hours, "hour"), () => change({ pause: hours * 3600 }), { "aria-label": `Pause for ${count(hours, "hour")}` }))),
  row("Router", routerLines(router), routerButtons(router)),
  row("Host name", router.host || "None. With a dynamic DNS name, other members can always find this computer.", act("Change …", () => askHost(router.host), { "aria-label": "Change … Host name" })));

const automaticPause = ({ pause_reason: reason, pause_on_metered: metered, pause_on_battery: percent }) => group("Automatic pause",
  reason && row("Paused", h("p", { class: "warn" }, `Scheduled backups, repair and incoming copies are paused, because ${CAUSES[reason]}.`), act("Resume now", () => change({ pause: 0 }))),
  row("Metered connection", metered ? "Backups and copies pause on a metered connection, such as a phone's hotspot." : "Backups and copies continue on a metered connection.",
    act(metered ? "Do not pause" : "Pause", () => change({ pause_on_metered: !metered }), { "aria-label": `${metered ? "Do not pause" : "Pause"} on a metered connection` })),
  single("Low battery", percent ? `Backups and copies pause below ${percent} % while no charger is connected.` : "Backups and copies continue on a low battery.", "Enter 0 to never pause, or 100 to pause whenever the computer runs on battery.",
    "Pause below this percentage", { type: "number", min: 0, max: 100, value: percent }, (value) => change({ pause_on_battery: Number(value) })));

const alerts = ({ ntfy, healthcheck }) => group("Alerts",
  alertRow("ntfy", ntfy, "ntfy topic", "Sends a push notification when a problem lasts, and when it is over.",
    "Subscribe to a topic in the ntfy app, and enter its URL here. Choose a name that nobody can guess. Alerts name this computer and the kind of problem, but no files or folders.", "https://ntfy.sh/…"),
  alertRow("healthcheck", healthcheck, "Healthcheck URL", "Is pinged every 15 minutes while all is well, so that you notice a dead computer.",
    "Create a check at healthchecks.io or a similar service, and enter its ping URL here. The service warns you when the pings stop. For a laptop, give the check a period of several days.", "https://hc-ping.com/…"));

// The URL is a secret: the node tells only its server, so the field always begins empty.
function alertRow(service, { server, failure }, name, text, about, placeholder) {
  const save = (url) => change({ [`${service}_url`]: url });
  const ask = () => askForm(name, "Save", ({ url }) => save(url), h("p", {}, about), field("url", "URL", { required: true, autofocus: true, spellcheck: "false", placeholder }));
  const test = () => call("POST", "/settings/alerts/test", { service }).then(() => notify(`${server} has accepted the test.`));
  const labelled = (label, work, look) => act(label, work, { look, "aria-label": `${label} ${name}` });
  return row(name, h("div", {}, h("p", { class: "quiet" }, `${server ? `At ${server}.` : "Not set."} ${text}`), failure && h("p", { class: "warn" }, failure)),
    server && labelled("Remove", () => save(""), "plain"), server && act("Send a test", test, { "aria-label": `Send a test to the ${name}` }), labelled(server ? "Change …" : "Set …", ask));
}

const computer = ({ name, passphrase, place }) => group("This computer",
  single("Name", name, "All members see it.", "Name of this computer", { value: name, maxlength: 64 }, (value) => change({ name: value })),
  passphrase ? row("Passphrase", "It protects your keys on this disk.", act("Remove …", removePassphrase, { look: "plain", "aria-label": "Remove … Passphrase" }), act("Change …", () => changePassphrase(true), { "aria-label": "Change … Passphrase" }))
    : row("Passphrase", "None: anyone who can read this disk can read your files.", act("Set one …", () => changePassphrase(false))),
  passphrase && (place ? row("Keys for backups", `capsa unlocks them automatically, using ${place === "file" ? "a file" : "the keychain"}.`, act("Do not allow", () => call("DELETE", "/settings/unattended")))
    : row("Keys for backups", "Backups will stop when your keys lock.", act("Let capsa unlock them …", allowUnattended))),
  row("Phone", "Open this page on a phone in the house.", act("Connect a phone", letPhoneIn)),
  row("First steps", "Print your recovery kit, or have capsa start with this computer.", h("a", { class: "button", href: "#/welcome/", "aria-label": "Open the first steps" }, "Open")));

// Suggest more copies in `place` whenever more computers could keep them, until the person answers.
export function suggestCopies(place) {
  let shown = 0;
  async function look() {
    const { copies, suggested, reachable } = await call("GET", "/settings/copies").catch(() => ({}));
    const better = suggested > Math.max(copies, Number(localStorage.getItem(DECLINED))) && !(await isRecovering()) ? suggested : 0;
    const offer = better && `${better} ${reachable} ${copies}`;
    if (offer === shown) return;
    shown = offer;
    place.replaceChildren(!better ? "" : h("div", { class: "sheet actions" }, `${count(reachable, "other computer")} can keep your files now. So far, each file is copied to ${copies || "none"} of them.`,
      h("div", { class: "actions" }, act("No, thanks", () => localStorage.setItem(DECLINED, better), { look: "plain" }),
        act(`Copy to ${better}`, () => call("PUT", "/settings/copies", { copies: better }), { look: "primary" }))));
  }
  for (const event of ["capsa:changed", "hashchange"]) addEventListener(event, look);
  follow("/events", ["node"], look, look);
}
