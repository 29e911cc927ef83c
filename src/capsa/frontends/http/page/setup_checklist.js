// The steps that are left to do with a new data directory. Each step checks whether it is done, so that a reload
// continues from there.

import { call, fileUrl } from "./api.js";
import { chooseBackup } from "./backups.js";
import { openCard } from "./contact_card.js";
import { button, doing, h, notifyProblem } from "./dom.js";
import { icon as draw } from "./icons.js";
import { openInvite } from "./invite_dialog.js";
import { forgetInvite, showInvite } from "./invite_panel.js";
import { letPhoneIn } from "./phone_login.js";
import { otherWays, routerButtons, routerLines } from "./port_forwarding.js";
import { printKit, tryWords } from "./recovery_kit.js";
import { addTarget, targetJobs, targetLines } from "./targets.js";

export const title = "First steps";
export let hidden = true;
export const icon = "home";

const EVERY_MS = 2000;
const WITH_DISK = "with-disk"; // in the browser's storage, from "Just me, with a disk" until there is a target

// Find out whether something is left to do, which the navigation says; return whether that changed.
export async function remind() {
  const before = hidden;
  hidden = (await call("GET", "/to-do")).words_tried !== null;
  return hidden !== before;
}

export async function show(_place, main) {
  const known = await look();
  const isAlone = known.admitted && !known.others.length && (known.targets.length > 0 || localStorage.getItem(WITH_DISK) !== null);
  const first = isAlone ? known.toDo.local && [disk(), backup(chooseBackup)] : [people(), firstFile(known), known.toDo.local && backup()];
  const parts = [first, words(known), service(known)].flat().filter(Boolean);
  const lead = h("p", { class: "lead" });
  main.append(h("div", { class: "steps" }, h("h1", {}, known.toDo.words_tried ? "This computer" : known.name ? `Welcome, ${known.name}` : "Welcome"), lead, h("ol", { class: "todo" }, parts.map((part) => part.element)),
    isAlone && h("section", { class: "sheet phone" }, draw("people"), h("div", {}, h("h2", {}, "Would you like a copy in another household?"),
      h("p", {}, "You can invite a friend at any time. Their computer then keeps your files, too, and you need no new backup."),
      button("Invite a person", openInvite))),
    h("section", { class: "sheet phone" }, draw("picture"), h("div", {}, h("h2", {}, "Are your photos on your phone?"),
      h("p", {}, "Open this page there, and store them from it."),
      button("Connect a phone", () => letPhoneIn().catch(notifyProblem)))),
    h("p", { class: "actions" }, h("a", { class: "button", href: "#/files/" }, "Go to your files"))));
  update(known);

  function update(known) {
    for (const part of parts) {
      const done = part.update(known);
      part.element.classList.toggle("done", done);
      part.element.querySelector(".mark").replaceChildren(done ? draw("check") : "");
    }
    lead.textContent = parts.every((part) => part.element.classList.contains("done")) ? "Everything is set up." : "capsa is set up. These steps make your files safe:";
  }

  let timer = 0;
  const again = async () => {
    try {
      if (!document.hidden) update(await look());
    } catch { /* the next time */ }
    timer = setTimeout(again, EVERY_MS);
  };
  timer = setTimeout(again, EVERY_MS);
  return () => clearTimeout(timer);
}

async function look() {
  const [{ nodes }, status, toDo, { files }, router] = await Promise.all([call("GET", "/peers"), call("GET", "/status"), call("GET", "/to-do"), call("GET", "/files?limit=1"), call("GET", "/router")]);
  const me = nodes.find((node) => node.node === status.node);
  const others = nodes.filter((node) => node.owner !== status.owner);
  const jobs = toDo.local && status.targets.length ? await targetJobs() : new Map();
  return { ...status, jobs, toDo, files, others, router, name: me?.name ?? "" };
}

function part(heading, ...content) {
  return h("li", {}, h("span", { class: "mark", "aria-hidden": "true" }), h("div", {}, h("h2", {}, heading), content));
}

const names = (nodes) => new Intl.ListFormat("en").format([...new Set(nodes.map((node) => node.name || "somebody"))]);

function people() {
  const text = h("p", { role: "status" });
  const invite = h("div", {});
  const far = h("div", { class: "far" });
  const element = part("Invite somebody", text, far, invite);
  let state = "";
  return { element, update(known) {
    const here = known.others.filter((node) => node.state === "alive");
    const now = !known.admitted ? "waiting" : known.others.length ? "together" : "alone";
    text.textContent = {
      waiting: "You have joined, and are waiting to be admitted. That happens automatically as soon as another member's computer is online. Leave this computer on.",
      alone: "Send an invite to the person with whom you share space. Their computer keeps your files, and yours keeps theirs; neither can read the other's.",
      together: here.length ? `${names(here)} ${here.length === 1 ? "is" : "are"} online.` : `${names(known.others)} has joined, but is offline now. Copies are made when both computers are on.`,
    }[now];
    const way = JSON.stringify(known.router);
    if (way !== far.dataset.shown) far.replaceChildren(...routerLines(known.router), h("div", {}, known.toDo.local && routerButtons(known.router)[0]),
      known.router.state === "open" ? "" : otherWays(known.router.state === "failed"));
    far.dataset.shown = way;
    far.hidden = here.length > 0;
    const next = `${now} ${known.others.length} ${known.router.addresses}`;
    if (next !== state) {
      if (now === "together" || state) forgetInvite(); // it was used, or has another address
      if (now === "waiting") invite.replaceChildren(...(known.router.state === "open" ? callBack() : []));
      else if (now === "alone") showInvite(invite);
      else showInvite(invite, "Invite another person", "");
      state = next;
    }
    return now === "together";
  } };
}

// The way in when only this house can be reached.
const callBack = () => [
  h("p", {}, "Is their computer on, and nothing happens? Send them your contact card. They paste it under Network, “Reconnect a member”, and their computer connects to yours."),
  button("Contact card", openCard),
];

function firstFile() {
  const text = h("p", { role: "status" });
  const chooser = h("input", { type: "file", hidden: true, "aria-label": "A photo", onchange: () => chooser.files[0] && store(chooser.files[0]) });
  const choose = button("Choose a photo", () => chooser.click(), { look: "primary", picture: "picture" });
  const element = part("Store a first photo", text, h("p", {}, choose, chooser));
  let stored = null;

  async function store(file) {
    choose.disabled = true;
    text.textContent = `${file.name} is on its way …`;
    try {
      const response = await fetch(fileUrl(`photos/${file.name}`), { method: "PUT", body: file, headers: { "content-type": "application/octet-stream" } });
      if (!response.ok) throw Object.assign(new Error((await response.json()).title), { hint: "" });
      stored = `photos/${file.name}`;
      dispatchEvent(new Event("capsa:changed"));
      await find();
    } catch (problem) {
      text.textContent = "";
      notifyProblem(problem);
    }
    choose.disabled = false;
  }

  async function find() {
    const { holders } = await call("GET", `/holders/${stored.split("/").map(encodeURIComponent).join("/")}`);
    const away = holders.filter((holder) => !holder.here);
    text.textContent = away.length ? `${stored.slice(7)} has a copy at ${names(away)}'s.` : `${stored.slice(7)} is stored on this computer. It is copied as soon as another member is online.`;
    element.dataset.safe = away.length > 0;
    return away.length;
  }

  return { element, update(known) {
    if (stored && element.dataset.safe !== "true") find().catch(() => {});
    if (!stored && !choose.disabled) text.textContent = known.files.length ? "Your first files are stored." : "Or any other file. This page then shows where it is stored.";
    choose.classList.toggle("primary", !known.files.length);
    return known.files.length > 0;
  } };
}

function disk() {
  const text = h("div", { role: "status" });
  const add = h("p", {}, button("Choose a disk …", doing(addTarget), { look: "primary", picture: "disk" }));
  const element = part("Choose your backup disk", text, add);
  return { element, update({ targets, jobs }) {
    const lines = targets.length ? targets.flatMap((one) => targetLines(one, jobs.get(one.id))) : [h("p", {}, "It gets a complete, encrypted copy of your files. Plug it in now and then, and capsa updates it.")];
    if (text.textContent !== lines.map((line) => line.textContent).join("")) text.replaceChildren(...lines);
    if (targets.length) localStorage.removeItem(WITH_DISK);
    add.hidden = targets.some((one) => !one.same_disk);
    return add.hidden;
  } };
}

// With `choose`, a folder is chosen here; without, under Backups.
function backup(choose) {
  const text = h("p", {});
  const element = part("Back up your folders", text, h("p", {}, choose ? button("Choose a folder …", doing(choose), { picture: "shield" })
    : h("a", { class: "button", href: "#/backups/" }, draw("shield"), "Choose folders")));
  return { element, update({ kept }) {
    text.textContent = kept.length ? `capsa backs up ${new Intl.ListFormat("en").format(kept.map(({ key }) => key))} automatically.` : "Choose them once, and capsa backs up their changes automatically.";
    return kept.length > 0;
  } };
}

function words() {
  const text = h("p", {});
  const print = button("Show and print", () => printKit().catch(notifyProblem), { picture: "text" });
  const element = part("Print your recovery kit", text, h("p", { class: "actions" }, print, button("Test recovery", () => tryWords(() => dispatchEvent(new Event("capsa:changed"))))));
  return { element, update(known) {
    const tried = known.toDo.words_tried !== null;
    print.classList.toggle("primary", !known.toDo.words_shown && known.files.length > 0);
    text.textContent = tried ? "You have tested your recovery words. Keep the kit in a safe place."
      : known.toDo.words_shown ? "Now choose Test recovery, to check the words on your paper."
      : `If this computer is lost, the 24 recovery words on the kit bring your files back. Nobody else has them.${known.files.length ? " Do this now: you have files to lose." : " This can wait until you have stored something."}`;
    return tried;
  } };
}

function service(first) {
  if (!first.toDo.can_start_alone && !first.toDo.starts_alone) return null;
  const text = h("p", {});
  const start = button("Start with this computer", async () => {
    start.disabled = true;
    try {
      await call("POST", "/service", { node: first.node });
      text.textContent = "One moment: capsa is restarting.";
    } catch (problem) {
      notifyProblem(problem);
      start.disabled = false;
    }
  });
  const element = part("Run capsa in the background", text, h("p", {}, start));
  return { element, update({ toDo }) {
    start.hidden = toDo.starts_alone;
    text.textContent = toDo.starts_alone ? "It starts with this computer. If you typed a command, you may close that window."
      : "Until then, capsa stops when you log out, or close the window where you typed the command.";
    return toDo.starts_alone;
  } };
}
