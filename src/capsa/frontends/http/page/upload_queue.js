// The queue of files that are being uploaded to the node. It survives a change of view, a pause, and an outage of the
// node.

import { Problem, call, fileUrl, problemOf } from "./api.js";
import { apiUrl } from "./session.js";
import { forget, hold, remember } from "./unfinished_uploads.js";

const AT_ONCE = 3;
const SMALL = 8 * 1024 * 1024; // up to here, files are sent in one request, and as many together as fit
const TOGETHER = 500;
const PART = 64 * 1024 * 1024;
const TRIES = 4;
const AWAY_MS = 2000;
const RATE_MS = 4000; // for how long a rate looks back
const TELL_MS = 250; // stored files are told together

// How fast bytes go, from the last few seconds.
class Rate {
  #marks = [];
  add(bytes, now = performance.now()) {
    this.#marks.push([now, bytes]);
  }
  get(now = performance.now()) {
    while (this.#marks.length && this.#marks[0][0] < now - RATE_MS) this.#marks.shift();
    const bytes = this.#marks.reduce((sum, [, some]) => sum + some, 0);
    return this.#marks.length ? bytes / Math.max(0.5, (now - this.#marks[0][0]) / 1000) : 0;
  }
}

// A file to store: `state` is waiting, going, failed or done; an empty folder has no `file`.
class Upload {
  constructor({ key, file, handle, path }) {
    Object.assign(this, { key, file, handle, path, size: file?.size ?? 0, modified: file?.lastModified, state: "waiting", sent: 0, tries: 0, rate: new Rate() });
  }
}

class Queue extends EventTarget {
  constructor() {
    super();
    Object.assign(this, { waiting: [], going: new Set(), requests: 0, failed: [], paused: false, away: false, problem: null, release: null, rate: new Rate() });
    this.clear();
  }

  clear() {
    Object.assign(this, { files: 0, done: 0, bytes: 0, bytesDone: 0, short: 0 });
  }

  get left() {
    return this.waiting.length + this.going.size;
  }

  get sent() {
    return [...this.going].reduce((sum, one) => sum + one.sent, this.bytesDone);
  }

  add(files) {
    if (!this.left && !this.failed.length) this.clear();
    const uploads = files.map((file) => new Upload(file));
    remember(uploads);
    this.release ??= hold();
    for (const one of uploads) this.waiting.push(one);
    this.files += uploads.length;
    this.bytes += uploads.reduce((sum, one) => sum + one.size, 0);
    this.next();
  }

  next() {
    if (!this.left) Object.assign(this, { paused: false, problem: null });
    if (!this.left && !this.failed.length) {
      this.release?.();
      this.release = null;
    }
    while (!this.paused && !this.away && this.requests < AT_ONCE && this.waiting.length) this.run(this.take());
    this.tell();
  }

  // Take what the next request is about: one file, or several small ones.
  take() {
    let size = 0;
    let end = 0;
    for (; end < Math.min(TOGETHER, this.waiting.length); end++) {
      const one = this.waiting[end];
      if (!one.file || one.tries > 1 || (size += one.size) > SMALL) break; // one of several may be at fault
    }
    return this.waiting.splice(0, Math.max(1, end));
  }

  tell() {
    this.dispatchEvent(new Event("change"));
  }

  pause() {
    this.paused = true;
    for (const one of this.going) one.stop?.();
    this.tell();
  }

  resume() {
    Object.assign(this, { paused: false, problem: null });
    this.next();
  }

  retry(uploads = this.failed) {
    for (const one of uploads) Object.assign(one, { state: "waiting", tries: 0, problem: null });
    this.waiting.unshift(...uploads);
    this.failed = this.failed.filter((one) => !uploads.includes(one));
    this.resume();
  }

  // Give up on some files, by default on all.
  cancel(uploads = [...this.waiting, ...this.going, ...this.failed]) {
    const gone = new Set(uploads);
    for (const one of gone) {
      one.state = "cancelled";
      one.stop?.();
      if (one.id) call("DELETE", `/uploads/${one.id}`).catch(() => {});
      this.files -= 1;
      this.bytes -= one.size;
    }
    this.waiting = this.waiting.filter((one) => !gone.has(one));
    this.failed = this.failed.filter((one) => !gone.has(one));
    forget(uploads);
    this.next();
  }

  async run(some) {
    this.requests += 1;
    for (const one of some) {
      one.state = "going";
      this.going.add(one);
    }
    const progress = (one, bytes) => { one.rate.add(bytes); this.rate.add(bytes); this.tell(); };
    try {
      if (some.length === 1) this.finish(some[0], await store(some[0], progress));
      else await this.storeTogether(some, progress);
    } catch (problem) {
      for (const one of some.toReversed()) if (one.state === "going" || one.state === "cancelled") this.fail(one, problem);
    }
    for (const one of some) {
      one.stop = null;
      this.going.delete(one);
    }
    this.requests -= 1;
    this.next();
  }

  finish(one, stored) {
    if (one.state === "cancelled") return;
    one.state = "done";
    this.done += 1;
    this.bytesDone += one.size;
    if (stored.copies.durable < stored.copies.wanted) this.short += 1;
    this.going.delete(one);
    forget([one]);
    announce({ kind: one.file ? "file" : "folder", ...stored, media_type: one.file?.type, mtime: one.modified ?? Date.now() });
  }

  async storeTogether(some, progress) {
    const list = some.map(({ key, size, modified }) => ({ key, size, modified: new Date(modified) }));
    const head = new Blob([JSON.stringify(list), "\n"]);
    const all = { size: head.size + some.reduce((sum, { size }) => sum + size, 0) };
    for (const one of some) Object.assign(one, { sent: 0, stop: () => all.stop?.() });
    let at = 0;
    const spread = (_, bytes) => { // the files follow each other
      for (; bytes > 0 && at < some.length; at += some[at].sent >= some[at].size ? 1 : 0) {
        const part = Math.min(bytes, some[at].size - some[at].sent);
        some[at].sent += part;
        bytes -= part;
        progress(some[at], part);
      }
    };
    const { stored, failed } = await send(all, "POST", apiUrl("/files"), new Blob([head, ...some.map(({ file }) => file)]), {}, 0, spread);
    const byKey = new Map(stored.map((one) => [one.key, one]));
    const problems = failed.map(({ problem }) => new Problem(problem));
    for (const one of some) {
      const kept = byKey.get(one.key) ?? byKey.get(one.key.normalize("NFC"));
      if (kept) this.finish(one, kept);
      else this.fail(one, problems[failed.findIndex(({ key }) => key === one.key)] ?? problems[0]);
    }
  }

  fail(one, problem) {
    if (one.state === "cancelled") return;
    one.state = "waiting";
    one.tries += problem.name === "AbortError" ? 0 : 1;
    if (problem.name === "AbortError") this.waiting.unshift(one);
    else if (problem.status === 507 || problem.status === 401) { // the others would fail of the same
      this.waiting.unshift(one);
      Object.assign(this, { problem, paused: true });
    } else if (problem.status === 423) {
      this.waiting.unshift(one);
      this.unlock();
    } else if ((problem.retryable || problem.status === 404 || !problem.status) && one.tries < TRIES) {
      this.waiting.unshift(one);
      this.wait();
    } else {
      if (!problem.status) problem = new Problem({ title: "This file could not be sent.", hint: "If it changed meanwhile, choose it again." });
      Object.assign(one, { state: "failed", problem });
      this.failed.push(one);
    }
  }

  // Have the page ask for the passphrase, as it does whenever the keys are locked.
  async unlock() {
    if (this.paused) return;
    this.paused = true;
    try {
      await call("GET", "/files?limit=1");
      this.resume();
    } catch (problem) {
      this.problem = problem;
      this.tell();
    }
  }

  // Go on as soon as the node answers.
  async wait() {
    if (this.away) return;
    this.away = true;
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, AWAY_MS));
      if (await fetch("/healthz", { cache: "no-store" }).then((answer) => answer.ok, () => false)) break;
      for (const one of this.waiting) one.tries = 0; // it is not the file's fault
    }
    this.away = false;
    this.next();
  }
}

export const queue = new Queue();

let told = [];

function announce(file) {
  if (!told.length) setTimeout(() => { dispatchEvent(new CustomEvent("stored", { detail: told })); told = []; }, TELL_MS);
  told.push(file);
}

async function store(one, progress) {
  if (!one.file) return call("POST", "/folders", { key: one.key });
  const modified = new Date(one.modified).toISOString();
  if (one.size <= SMALL) return (await send(one, "PUT", `${fileUrl(one.key)}?${new URLSearchParams({ wait: false, modified })}`, one.file, {}, 0, progress));
  let state = await call("POST", "/uploads", { key: one.key, size: one.size, modified });
  one.id = state.id;
  while (!state.stored) {
    const part = one.file.slice(state.offset, state.offset + PART);
    state = await send(one, "PATCH", apiUrl(`/uploads/${state.id}`), part, { "upload-offset": state.offset }, state.offset, progress);
  }
  return state.stored;
}

// `fetch` does not tell how much of a body was sent.
function send(one, method, url, body, headers, offset, progress) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    const end = () => { one.stop = null; };
    one.sent = offset;
    one.stop = () => request.abort();
    request.open(method, url);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.upload.onprogress = ({ loaded }) => {
      const sent = Math.min(offset + loaded, one.size);
      const more = sent - one.sent;
      one.sent = sent;
      progress(one, more);
    };
    request.onabort = () => { end(); reject(new DOMException("stopped", "AbortError")); };
    request.onerror = () => { end(); reject(problemOf(0)); };
    request.onload = () => {
      end();
      if (request.status < 300) resolve(JSON.parse(request.responseText));
      else reject(problemOf(request.status, request.responseText));
    };
    request.send(body);
  });
}
