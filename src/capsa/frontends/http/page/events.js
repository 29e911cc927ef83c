// Follow the node's event streams. There is one stream for each path, however many views follow it, since browsers open
// few connections. A stream is open while the tab is visible, and is opened again if it breaks.

import { apiUrl } from "./session.js";

const KINDS = ["files", "node", "copies", "health", "traffic"];
const AGAIN_MS = 5000;
const streams = new Map();

// Call `listen(event)` for every event of these `kinds`, and `begin()` whenever the stream begins (again): what changed
// before that was missed. Returns what ends it.
export function follow(path, kinds, listen, begin = () => {}) {
  const follower = { kinds, listen, begin };
  if (!streams.has(path)) streams.set(path, new Stream(path));
  const stream = streams.get(path);
  stream.followers.add(follower);
  if (stream.source?.readyState === EventSource.OPEN) begin();
  stream.turn();
  return () => {
    stream.followers.delete(follower);
    stream.turn();
  };
}

class Stream {
  constructor(path) {
    this.path = path;
    this.followers = new Set();
    this.source = null;
    this.timer = 0;
    document.addEventListener("visibilitychange", () => this.turn());
    addEventListener("pagehide", () => this.close());
    addEventListener("pageshow", () => this.turn());
  }

  // Open it or close it, as things are.
  turn() {
    if (document.hidden || !this.followers.size) this.close();
    else if (!this.source) this.open();
  }

  open() {
    clearTimeout(this.timer);
    const source = new EventSource(apiUrl(this.path));
    this.source = source;
    source.onopen = () => this.followers.forEach((one) => one.begin());
    source.onerror = () => {
      dispatchEvent(new Event("capsa:cut")); // the node may be gone
      if (source.readyState !== EventSource.CLOSED || this.source !== source) return; // the browser tries again
      this.close();
      this.timer = setTimeout(() => this.turn(), AGAIN_MS);
    };
    for (const kind of KINDS) {
      source.addEventListener(kind, (event) => {
        const told = JSON.parse(event.data);
        for (const one of this.followers) if (one.kinds.includes(kind)) one.listen(told);
      });
    }
  }

  close() {
    clearTimeout(this.timer);
    this.source?.close();
    this.source = null;
  }
}
