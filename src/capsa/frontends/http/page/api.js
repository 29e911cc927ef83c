// Send requests to the node. A refusal is thrown as a `Problem`, with the node's message and hint. If the keys are
// locked, the user is asked for the passphrase, and the request is repeated.

import { notify } from "./dom.js";
import { apiUrl, rememberSession } from "./session.js";
import { unlock } from "./unlock_dialog.js";

const STATUS_MS = 14000;
const INCOMPLETE_SECONDS = 60;

export class Problem extends Error {
  constructor({ title, hint = "", status = 0, kind = "failed", retryable = false, buttons = [] }) {
    super(title);
    Object.assign(this, { hint, status, kind, retryable, buttons });
  }
}

const away = () => new Problem({ title: "The node on this computer does not answer.", hint: "Start it, then try again.", kind: "unreachable", retryable: true });

// Ask for anything below `/api/v1`, and return the `Response`.
export async function request(path, options = {}) {
  try {
    return await send(path, options);
  } catch (problem) {
    if (problem.status !== 423) throw problem;
    await unlock(open, problem);
    return send(path, options);
  }
}

const open = (passphrase) => send("/unlock", { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ passphrase }) });

async function send(path, options) {
  let response;
  try {
    response = await fetch(apiUrl(path), options);
  } catch (error) {
    throw error.name === "AbortError" ? error : away();
  }
  if (!response.ok) throw problemOf(response.status, await response.text());
  if (response.headers.has("capsa-incomplete")) reportIncomplete();
  return response;
}

// The views ask again and again, so the notice is renewed only when it has gone.
let reportedUntil = -Infinity;
function reportIncomplete() {
  if (performance.now() < reportedUntil) return;
  reportedUntil = performance.now() + INCOMPLETE_SECONDS * 1000;
  notify("Files may be missing or out of date, because the newest catalog of one of your computers cannot be read. Switch that computer on, or remove it under Network if it is lost.", { kind: "bad", seconds: INCOMPLETE_SECONDS });
}

export async function call(method, path, body, options = {}) {
  const json = body === undefined ? {} : { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const response = await request(path, { method, ...json, ...options });
  return response.status === 204 ? null : response.json();
}

let recent = { asked: -Infinity };
addEventListener("capsa:changed", () => { recent = { asked: -Infinity }; });

// Return the node's status as it was a few seconds ago at most: it is dear, and each change of the view wants it.
export function recentStatus() {
  if (performance.now() > recent.asked + STATUS_MS) recent = { asked: performance.now(), answer: call("GET", "/status") };
  return recent.answer;
}

// What an answer with this status and text says; status 0 stands for no answer.
export function problemOf(status, text) {
  if (!status) return away();
  try {
    return new Problem({ status, ...JSON.parse(text) });
  } catch {
    return new Problem({ status, title: `The node answered ${status}.` });
  }
}

// Let this browser in, with the token that `capsa web --token` prints.
export async function logIn(token) {
  if (!/^[\w-]+$/.test(token)) throw new Problem({ title: "This is not a token.", status: 401 });
  const { path } = await call("POST", "/logins", undefined, { headers: { authorization: `Bearer ${token}` } });
  rememberSession(new DOMParser().parseFromString(await (await fetch(path)).text(), "text/html"));
}

export const keyPath = (key) => key.split("/").map(encodeURIComponent).join("/");
export const fileUrl = (key) => apiUrl(`/files/${keyPath(key)}`);
