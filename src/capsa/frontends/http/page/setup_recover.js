// The setup for an owner who has had a computer before: the 24 recovery words, and a card or a disk. Neither is kept in
// the browser.

import { call, Problem } from "./api.js";
import { button, choice, h } from "./dom.js";
import { checkedField, connected, good, warning } from "./paste_field.js";
import { askAboutOthers, form, nameField, typed } from "./setup_form.js";
import { placeFields } from "./target_location.js";

const NEW_CARD = "Ask a member to switch their computer on. If it is on, its address has changed: ask for the contact card on their Network page, or for an invite.";

let brought = "";

// Return buttons that lead here with a card or an invite.
export function waysBack(card) {
  const go = (place) => () => { brought = card; location.hash = place; };
  return [button("I lost my computer", go("#/lost"), { look: "primary" }), button("Another computer of mine", go("#/another"))];
}

export const lost = (known) => comeBack(known, "Recover your files", "You need your 24 recovery words, and your backup disk or the contact card from your recovery kit.");
export const another = (known) => comeBack(known, "Another computer of yours", "It will show all your files. Your other computers are not affected.");

function comeBack(known, title, lead) {
  typed.computer ??= known.computer;
  const words = checkedField("words", "Your 24 recovery words", lookAtWords, { class: "phrase", autofocus: true, note: "In their order, with or without their numbers." });
  const card = checkedField("card", "The contact card, or an invite", lookAtCard, {
    codes: true, placeholder: "capsa-card:…", note: "The QR code or the numbered lines of your recovery kit. Any member finds a card on their Network page, too.",
  });

  const place = placeFields("It has the folder capsa-target in it. Keep the disk plugged in until your folders are back.");
  const [withMembers, onDisk] = [card, place].map(({ element }) => h("fieldset", {}, element));
  const where = (label, isDisk) => choice("radio", "where", label, "", { checked: !isDisk, onchange: () => useDisk(isDisk) });

  function useDisk(isDisk) {
    Object.assign(withMembers, { hidden: isDisk, disabled: isDisk });
    Object.assign(onDisk, { hidden: !isDisk, disabled: !isDisk });
    askAboutOthers(questions, !isDisk);
  }

  async function lookAtWords(text) {
    if (!card.field.value && /capsa-card:/i.test(text)) card.take(text); // a whole kit
    const read = await call("POST", "/first-steps/words", { text });
    const unknown = read.unknown.map((place) => `Word ${place}, “${read.words[place - 1]}”, is not a recovery word.`);
    if (read.problem) throw new Problem({ title: unknown.join(" ") || read.problem, hint: read.hint });
    return good("These are 24 recovery words.");
  }

  async function lookAtCard(text) {
    const kit = words.field.value ? null : await call("POST", "/first-steps/words", { text }).catch(() => null);
    if (kit && !words.field.value) words.take(kit.words.join(" "));
    const facts = await call("POST", "/first-steps/card", { text });
    return facts.reached ? connected(facts) : warning("No member answers at the addresses on this card.", NEW_CARD, [button("Try again", () => card.check(), { picture: "again" })]);
  }

  async function make(settings) {
    try {
      const from = onDisk.hidden ? { card: card.field.value } : { source: place.read() };
      const made = await call("POST", "/first-steps/recovery", { words: words.field.value, ...from, name: typed.computer, ...settings });
      if (made.notes) sessionStorage.setItem("recovered", made.notes.join(" "));
      sessionStorage.setItem("recovery incomplete", made.incomplete ? "yes" : "");
      return made;
    } catch (problem) {
      if (problem.status === 503 && onDisk.hidden) problem.hint = NEW_CARD;
      throw problem;
    }
  }

  const questions = form("Find my files", known, make, words.element,
    h("fieldset", {}, h("legend", {}, "Where are your files?"), where("With other members", false), where("On a disk, or in cloud storage", true)), withMembers, onDisk,
    nameField("computer", "A name for this computer", "Such as “new laptop”. Other members see it.", { autocomplete: "off" }));
  useDisk(false);
  card.take(brought);
  return h("section", { class: "steps" }, h("h1", {}, title), h("p", { class: "lead" }, lead), questions);
}
