// The first steps of an owner who has had a computer before: the 24 words and a card. Neither is kept in the browser.

import { call, Problem } from "./api.js";
import { button, h } from "./dom.js";
import { form, nameField, typed } from "./making.js";
import { checkedField, connected, good, warning } from "./pasting.js";

const NEW_CARD = "Ask a member to switch their computer on. If it is on, its address has changed: ask for the contact card on their Network page, or for an invite.";

let brought = "";

// Return buttons that lead here with a card or an invite.
export function waysBack(card) {
  const go = (place) => () => { brought = card; location.hash = place; };
  return [button("I lost my computer", go("#/lost"), { look: "primary" }), button("Another computer of mine", go("#/another"))];
}

export const lost = (known) => comeBack(known, "Bring everything back", "Your files are with the other members. You need your recovery page, or the 24 words and a member's help.");
export const another = (known) => comeBack(known, "Another computer of yours", "It will show all your files. Your other computers go on as they are.");

function comeBack(known, title, lead) {
  typed.computer ??= known.computer;
  const words = checkedField("words", "Your 24 recovery words", lookAtWords, { class: "phrase", autofocus: true, note: "In their order, with or without their numbers." });
  const card = checkedField("card", "The contact card, or an invite", lookAtCard, {
    codes: true, placeholder: "capsa-card:…", note: "The QR code or the numbered lines of your recovery page. Any member finds a card on their Network page, too.",
  });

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
      return await call("POST", "/first-steps/recovery", { words: words.field.value, card: card.field.value, name: typed.computer, ...settings });
    } catch (problem) {
      if (problem.status === 503) problem.hint = NEW_CARD;
      throw problem;
    }
  }

  card.take(brought);
  return h("section", { class: "steps" }, h("h1", {}, title), h("p", { class: "lead" }, lead),
    form("Find my files", known, make, words.element, card.element,
      nameField("computer", "A name for this computer", "Such as “new laptop”. The others see it.", { autocomplete: "off" })));
}
