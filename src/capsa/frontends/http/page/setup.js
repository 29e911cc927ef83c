// The setup of a computer that has no data directory yet: start with a disk or a network, join a network, or recover.

import { call } from "./api.js";
import { button, h, sentences } from "./dom.js";
import { showProblem } from "./error_view.js";
import { icon } from "./icons.js";
import { resetPassphrase } from "./passphrase.js";
import { checkedField, connected, warning } from "./paste_field.js";
import { otherWays } from "./port_forwarding.js";
import { askAboutOthers, enter, form, nameField, remember, typed } from "./setup_form.js";
import { another, lost, waysBack } from "./setup_recover.js";
import { onForgottenPassphrase } from "./unlock_dialog.js";

onForgottenPassphrase(resetPassphrase);

const HOMES = { 2: "2", 3: "3", 4: "4", 5: "5+" };
const PAGES = { "": choose, "#/disk": withDisk, "#/new": begin, "#/join": join, "#/lost": lost, "#/another": another };

async function show() {
  const main = document.getElementById("main");
  try {
    const known = await call("GET", "/first-steps");
    if (known.made) return enter();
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

const ended = () => h("section", { class: "steps" }, h("h1", {}, "This page has expired"),
  h("p", { class: "lead" }, "Type ", h("code", {}, "capsa web"), " on this computer again, and use the new link. Setup continues where you left off."));

function choose() {
  return h("section", { class: "steps" },
    h("h1", {}, "Keep your files safe"),
    h("p", { class: "lead" }, "Your files are copied, encrypted, to a disk of your own or to the computers of people you trust. If your computer is lost, you can recover everything. There is no company in between."),
    h("div", { class: "ways" },
      card("#/disk", "disk", "Just me, with a disk", "Back up to a USB disk, a network drive or cloud storage. You can invite people later."),
      card("#/new", "home", "Start a new network", "Then invite friends or family, to keep copies for each other."),
      card("#/join", "people", "I was invited", "You have an invite from somebody: text, a file, or a code to scan."),
      card("#/lost", "again", "I lost my computer", "Recover all your files, with your 24 recovery words."),
      card("#/another", "plus", "Another computer of mine", "Use your files here, too, with your 24 recovery words.")),
    h("p", { class: "quiet" }, "This takes about two minutes. Nothing is stored or sent before you say so."));
}

const card = (place, picture, title, text) =>
  h("button", { type: "button", class: "way", onclick: () => { location.hash = place; } }, icon(picture), h("strong", {}, title), h("span", {}, text));

function withDisk(known) {
  return h("section", { class: "steps" },
    h("h1", {}, "Just me, with a disk"),
    h("p", { class: "lead" }, "Next, you choose the disk and the folders to back up, and print your recovery kit."),
    askAboutOthers(form("Continue", known, (settings) => call("POST", "/first-steps/home", { name: typed.name, ...settings }),
      nameField("name", "Your name", "It is printed on your recovery kit, and seen by people whom you invite later.", { autocomplete: "given-name", autofocus: true })), false));
}

function begin(known) {
  const note = h("p", { class: "note", id: "homes-note" });
  const explain = () => { note.textContent = meaningOf(Number(typed.homes ?? 2)); };
  explain();
  const choices = Object.entries(HOMES).map(([count, label]) => h("label", {},
    h("input", { type: "radio", name: "homes", value: count, checked: count === String(typed.homes ?? 2), onchange: () => { remember({ homes: count }); explain(); } }), label));
  return h("section", { class: "steps" },
    h("h1", {}, "Start a new network"),
    form("Set up capsa", known, (settings) => call("POST", "/first-steps/home", { name: typed.name, ...settings, homes: Number(typed.homes ?? 2) }),
      ownName(),
      h("fieldset", { "aria-describedby": "homes-note" }, h("legend", {}, "How many households will take part, including yours?"), h("div", { class: "choices" }, choices), note)));
}

function meaningOf(homes) {
  if (homes === 2) return "Each of you keeps a complete, encrypted copy of what the other stores. If one computer is lost, the other has everything.";
  if (homes === 3) return "Each file is stored in all three households, so your files survive the loss of two computers at once.";
  return "Each file is stored in your household and in three others, so your files survive the loss of three computers at once.";
}

function join(known) {
  const invite = checkedField("invite", "The invite", look, { codes: true, autofocus: !typed.invite, placeholder: "capsa-invite:…" });
  const question = h("div", { class: "told", role: "alert" });
  let denied = "";
  let lastLook = {};
  let isRouterDeclined = false;

  function tryInvite(text) {
    lastLook = { text, facts: call("POST", "/first-steps/invite", { invite: text }) };
    return lastLook.facts;
  }

  // Whether no member answers. If the invite is invalid, the attempt to join says why.
  const isSilent = (text) => (text === lastLook.text ? lastLook.facts : tryInvite(text)).then(({ reached }) => !reached, () => false);

  // If both households left their routers closed, joining would never complete.
  function askAboutRouter() {
    const answer = (isAllowed) => ({ target: { form } }) => {
      form.elements.router.checked = isAllowed;
      remember({ router: isAllowed });
      isRouterDeclined = !isAllowed;
      form.requestSubmit();
    };
    question.replaceChildren(warning("May capsa ask your router to forward a port?", "The other computer does not answer. If it is in another household, one of your two routers must forward a port, or the computers can never connect.",
      [button("Ask my router, and join", answer(true), { look: "primary" }), button("Join without asking", answer(false))]));
    question.scrollIntoView({ block: "center" });
    return false;
  }

  async function look(text) {
    remember({ invite: "" });
    try {
      const facts = await tryInvite(text);
      remember({ invite: text.match(/capsa-invite:\w+\s*$/i)?.[0] }); // what is around it may be a recovery kit
      return facts.reached ? connected(facts) : h("div", {}, warning(facts.problem, facts.hint,
        "You can still join now. Joining completes automatically as soon as a member's computer answers.", [button("Try again", () => invite.check(), { picture: "again" })]), otherWays(false));
    } catch (problem) {
      if (problem.status === 409) return spent(problem, text);
      if (!/capsa-card:/i.test(text)) throw problem;
      return warning("This is a contact card, not an invite.", "To join, ask for an invite. With your 24 recovery words, a card lets you recover your own files:", waysBack(text));
    }
  }

  async function make(settings) {
    const joining = { name: typed.name, invite: invite.field.value };
    question.replaceChildren();
    if (denied === joining.name || !(await call("POST", "/first-steps/name", joining)).taken) {
      if (!settings.map_port && !isRouterDeclined && await isSilent(joining.invite)) return askAboutRouter();
      return call("POST", "/first-steps/home", { ...joining, ...settings }).catch((problem) => {
        if (problem.status !== 409) throw problem;
        question.replaceChildren(spent(problem, joining.invite));
      });
    }
    const deny = (event) => { denied = joining.name; event.target.form.requestSubmit(); };
    question.replaceChildren(warning(`A member is called ${joining.name.trim()} already. Is that you?`, "Joining makes a new member, without your files. If it is you, choose:",
      [...waysBack(joining.invite), button("No, that is somebody else", deny, { look: "plain" })]));
    question.querySelector("button").focus();
    return false;
  }

  invite.take(typed.invite ?? "");
  return h("section", { class: "steps" }, h("h1", {}, "Join"), form("Join", known, make, invite.element, ownName(), question));
}

const spent = (problem, invite) => warning(sentences(problem), "If you are a member already, you can still use this invite to recover your own files:", waysBack(invite));

const ownName = () => nameField("name", "Your name", "Other members see this name.", { autocomplete: "given-name", autofocus: !typed.name });

addEventListener("hashchange", show);
document.addEventListener("visibilitychange", () => document.hidden || call("GET", "/first-steps").then(({ made }) => made && enter(), (problem) => problem.status === 404 && enter()));
show();
