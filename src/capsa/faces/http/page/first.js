// The first steps, where this computer has no home yet: begin a network or join one. What was typed outlasts the page.

import { call } from "./api.js";
import { button, h } from "./dom.js";
import { icon } from "./icons.js";
import { readFile, scan } from "./scanning.js";
import { showProblem } from "./problems.js";

const NAME_MAX = 64;
const HOMES = { 2: "2", 3: "3", 4: "4", 5: "5+" };
const LOOK_EVERY_MS = 500;
const PAGES = { "": choose, "#/new": begin, "#/join": join };
const typed = JSON.parse(localStorage.getItem("first-steps") ?? "{}");

const remember = (change) => localStorage.setItem("first-steps", JSON.stringify(Object.assign(typed, change)));

async function show() {
  const main = document.getElementById("main");
  try {
    const known = await call("GET", "/first-steps");
    typed.name ??= known.name;
    const page = (PAGES[location.hash] ?? choose)(known);
    main.replaceChildren(page);
    document.title = `${page.querySelector("h1").textContent} · capsa`;
    page.querySelector("[autofocus]")?.focus();
  } catch (problem) {
    // Another tab has made the home: its node answers here now.
    if (problem.status === 404) enter();
    else if (!problem.status || problem.status === 401) main.replaceChildren(ended());
    else showProblem(problem, main, show);
  }
}

const ended = () => h("section", { class: "steps" }, h("h1", {}, "This page has ended"),
  h("p", { class: "lead" }, "Type ", h("code", {}, "capsa web"), " on this computer again, and use the new link. It goes on where you were."));

function choose() {
  return h("section", { class: "steps" },
    h("h1", {}, "Keep your files safe with people you trust"),
    h("p", { class: "lead" }, "Your files lie on this computer and, encrypted, on theirs. If yours is lost, everything comes back. There is no company in between."),
    h("div", { class: "ways" },
      card("#/new", "home", "I am the first", "Begin, then invite a friend or your family."),
      card("#/join", "people", "I was invited", "You have an invite from somebody: text, a file, or a code to scan.")),
    h("p", { class: "quiet" }, "This takes about two minutes. Nothing is stored or sent before you say so."));
}

const card = (place, picture, title, text) =>
  h("button", { type: "button", class: "way", onclick: () => { location.hash = place; } }, icon(picture), h("strong", {}, title), h("span", {}, text));

function begin(known) {
  const note = h("p", { class: "note", id: "homes-note" });
  const explain = () => { note.textContent = meaningOf(Number(typed.homes ?? 2)); };
  explain();
  const choices = Object.entries(HOMES).map(([count, label]) => h("label", {},
    h("input", { type: "radio", name: "homes", value: count, checked: count === String(typed.homes ?? 2), onchange: () => { remember({ homes: count }); explain(); } }), label));
  return h("section", { class: "steps" },
    h("h1", {}, "Begin"),
    form("Make my home", known, () => ({ homes: Number(typed.homes ?? 2) }),
      nameField(),
      h("fieldset", { "aria-describedby": "homes-note" }, h("legend", {}, "How many homes will take part, yours included?"), h("div", { class: "choices" }, choices), note)));
}

function meaningOf(homes) {
  if (homes === 2) return "Each of you keeps a complete, encrypted copy of what the other stores. If one computer is lost, the other has everything.";
  if (homes === 3) return "Each file lies at all three homes. Two computers may be lost at once.";
  return "Each file lies at your home and at three others. Three computers may be lost at once.";
}

function join(known) {
  const field = h("textarea", { id: "invite", required: true, spellcheck: "false", autocomplete: "off", autofocus: !typed.invite, "aria-describedby": "invite-wrong", placeholder: "capsa-invite:…", oninput: () => take(field.value) }, typed.invite ?? "");
  const wrong = h("p", { class: "wrong", id: "invite-wrong", role: "alert" });
  const road = h("div", { role: "status" });
  const camera = h("div", { class: "scan" });
  let asked = 0;

  async function take(text) {
    remember({ invite: text });
    field.value = text;
    const turn = ++asked;
    wrong.textContent = "";
    road.replaceChildren();
    if (!text.trim()) return;
    road.replaceChildren(h("p", { class: "quiet" }, "Connecting to the other members …"));
    try {
      const facts = await call("POST", "/first-steps/invite", { invite: text });
      if (turn === asked) road.replaceChildren(describe(facts, () => take(field.value)));
    } catch (problem) {
      if (turn !== asked) return;
      road.replaceChildren();
      wrong.textContent = [problem.message, problem.hint].filter(Boolean).join(" ");
    }
  }

  if (typed.invite) take(typed.invite);
  return h("section", { class: "steps" },
    h("h1", {}, "Join"),
    form("Join", known, () => ({ invite: field.value }),
      h("div", {},
        h("label", { for: "invite", class: "asked" }, "The invite"), field,
        h("div", { class: "actions note" },
          button("Choose a file", async () => take(await readFile()), { picture: "file" }),
          "BarcodeDetector" in window && button("Scan a code", () => scan(camera, take), { picture: "picture" })),
        camera, wrong),
      road,
      nameField()));
}

function describe(facts, again) {
  const whose = facts.founder ? `the network that ${facts.founder} began` : "a network";
  if (facts.reached) return h("div", { class: "road" }, icon("check"), h("p", {}, `Connected to ${whose}.`));
  return h("div", { class: "road silent" }, icon("warning"), h("p", {}, h("strong", {}, facts.problem)), h("p", {}, facts.hint),
    h("p", {}, "You can join now all the same: it completes by itself as soon as one of them answers. "), h("p", {}, button("Try again", again, { picture: "again" })));
}

const nameField = () => h("div", {},
  h("label", { for: "name", class: "asked" }, "Your name"),
  h("input", { id: "name", value: typed.name ?? "", required: true, maxlength: NAME_MAX, autocomplete: "given-name", autofocus: !typed.name, oninput: (event) => remember({ name: event.target.value }) }),
  h("p", { class: "note" }, "The others see it."));

function form(label, known, more, ...fields) {
  const passphrase = h("input", { id: "passphrase", type: "password", autocomplete: "new-password", "aria-describedby": "passphrase-note" });
  const wrong = h("p", { class: "wrong", role: "alert" });
  const go = h("button", { class: "primary" }, label);

  async function submit(event) {
    event.preventDefault();
    wrong.textContent = "";
    go.disabled = true;
    const made = event.target.parentElement;
    try {
      const asked = call("POST", "/first-steps/home", { name: document.getElementById("name").value, passphrase: passphrase.value, ...more() });
      go.textContent = "One moment …";
      await asked;
      made.replaceChildren(h("div", { class: "making", role: "status" }, h("h1", {}, "Your home is ready"), h("progress", { "aria-label": "Starting" }), h("p", { class: "quiet" }, "It starts now. This takes a few seconds.")));
      enter();
    } catch (problem) {
      if (problem.status === 404) return enter();
      wrong.textContent = [problem.message, problem.hint].filter(Boolean).join(" ");
      go.textContent = label;
      go.disabled = false;
    }
  }

  return h("form", { onsubmit: submit, oninput: () => { wrong.textContent = ""; } }, fields,
    h("details", {}, h("summary", {}, "Protect it with a passphrase"),
      h("label", { for: "passphrase" }, "Passphrase"), passphrase,
      h("p", { class: "note", id: "passphrase-note" }, "You type it when you use your files. Without one, whoever can read this computer's disk can read them. You can set it later, too.")),
    h("p", { class: "note" }, "Everything is kept in the folder ", h("span", { class: "mono" }, known.folder), "."),
    wrong,
    h("div", { class: "actions" }, button("Back", () => { location.hash = ""; }, { look: "plain", picture: "back" }), go));
}

// Go to the new home's own page once its node answers here: that knows no first steps.
async function enter() {
  localStorage.removeItem("first-steps");
  for (;;) {
    try {
      if ((await fetch("/api/v1/first-steps", { cache: "no-store" })).status === 404) break;
    } catch { /* it is starting */ }
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
  history.replaceState(null, "", "/#/welcome/");
  location.reload();
}

addEventListener("hashchange", show);
document.addEventListener("visibilitychange", () => document.hidden || call("GET", "/first-steps").catch((problem) => problem.status === 404 && enter()));
show();
