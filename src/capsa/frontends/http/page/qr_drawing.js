// Draw QR codes for a phone's camera.

import { call } from "./api.js";

// Draw a text as a QR code into `place`.
export async function drawCode(place, text, label) {
  const { rows } = await call("POST", "/codes", { text });
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  const path = document.createElementNS("http://www.w3.org/2000/svg", "path");
  const dots = rows.flatMap((row, y) => [...row.matchAll(/1+/g)].map((run) => `M${run.index} ${y}h${run[0].length}v1h-${run[0].length}z`));
  for (const [name, value] of Object.entries({ viewBox: `-4 -4 ${rows.length + 8} ${rows.length + 8}`, role: "img", "aria-label": label, "shape-rendering": "crispEdges" })) svg.setAttribute(name, value);
  path.setAttribute("d", dots.join(""));
  svg.append(path);
  place.replaceChildren(svg);
}
