// Show the view that the address names: `#/files/photos%2F` is `files` with `photos/`.

import * as shared from "./albums.js";
import * as backups from "./backups.js";
import * as removed from "./bin_view.js";
import * as space from "./disk_space.js";
import { button, h, openDialog } from "./dom.js";
import { takeDrops } from "./dropped_files.js";
import { showProblem } from "./error_view.js";
import * as files from "./files.js";
import { showHealth } from "./health_banner.js";
import { icon } from "./icons.js";
import * as network from "./network.js";
import { resetPassphrase } from "./passphrase.js";
import * as homecoming from "./replace_computer.js";
import * as settings from "./settings.js";
import * as welcome from "./setup_checklist.js";
import * as past from "./snapshot_view.js";
import { onForgottenPassphrase } from "./unlock_dialog.js";
import { showUploads } from "./upload_panel.js";

onForgottenPassphrase(resetPassphrase);

// Each view has a `title` and an `icon` for the navigation, unless it is `hidden` there, and `show(place, main)`, which
// fills its own element `main` and may return what ends the view. With `move(place)`, it may go there by itself. One that
// is a `part` of another is not named there.
const VIEWS = { files, past, shared, backups, space, removed, network, settings, welcome, homecoming };

// A phone has space for five tabs, so it lists these views under "More".
const UNDER_MORE = [removed, settings, welcome, homecoming];
const morePages = h("nav", { class: "more-pages", "aria-label": "More pages", onclick: () => morePages.closest("dialog").close() });

let end = () => {};
let view = files;

const listedViews = () => Object.entries(VIEWS).filter(([, one]) => !one.part && (!one.hidden || one === view));

const linkTo = ([key, one]) => h("a", {
  href: `#/${key}/`, class: UNDER_MORE.includes(one) ? "under-more" : null, "aria-current": one === view ? "page" : key === view.part ? "true" : null,
}, icon(one.icon ?? key), h("span", {}, one.title));

function showNavigation() {
  morePages.replaceChildren(...listedViews().filter(([, one]) => UNDER_MORE.includes(one)).map(linkTo));
  document.querySelector("nav").replaceChildren(...listedViews().map(linkTo),
    button("More", () => openDialog("More", morePages), { picture: "more", "aria-haspopup": "dialog", "aria-current": UNDER_MORE.includes(view) ? "true" : null }));
}

function find() {
  const [, name, place] = location.hash.match(/^#\/([a-z-]+)\/?(.*)$/) ?? [null, "files", ""];
  try {
    return [name, VIEWS[name] ?? files, decodeURIComponent(place)];
  } catch { // the address was cut off when it was copied
    return ["files", files, ""];
  }
}

async function show() {
  const [name, found, place] = find();
  view = found;
  end();
  document.title = `${view.title} · capsa`;
  showNavigation();
  const page = h("div", { class: `view ${name}` });
  document.getElementById("main").replaceChildren(page);
  let ended = false;
  let endView = () => {};
  end = () => { ended = true; endView(); };
  try {
    endView = (await view.show(place, page)) ?? endView;
  } catch (problem) {
    if (!ended) endView = showProblem(problem, page, show);
  }
  if (ended) endView();
}

addEventListener("hashchange", async () => {
  const [, found, place] = find();
  if (found === view && view.move?.(place)) return;
  await show();
  const main = document.getElementById("main");
  if (!main.contains(document.activeElement)) main.focus({ preventScroll: true });
});
document.querySelector(".skip").addEventListener("click", () => document.getElementById("main").focus());
show();
showHealth(document.getElementById("standing"));
homecoming.showOffer(document.getElementById("offer"));
settings.suggestCopies(document.getElementById("suggestion"));
showUploads(document.getElementById("corner"));
takeDrops(files.folder);

// What is left to do in a new home stands in the navigation until it is done.
const remind = () => welcome.remind().then((changed) => changed && showNavigation(), () => {});
addEventListener("capsa:changed", remind);
remind();
