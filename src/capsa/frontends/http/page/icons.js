// Small line drawings, one path each on a square of 24. They say nothing that the text beside them does not say.

const PATHS = {
  files: "M4 5h6l2 2.500h8V19H4z",
  folder: "M4 5h6l2 2.500h8V19H4z",
  file: "M6 3h8l4 4v14H6zM14 3v4h4",
  picture: "M4 5h16v14H4zM4 16l5-5 4 4 3-3 4 4M15.5 9h.01",
  film: "M4 5h16v14H4zM8 5v14M16 5v14M4 9.700h4M4 14.300h4M16 9.700h4M16 14.300h4",
  sound: "M9 18V6l10-2v12M9 18a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0M19 16a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0",
  text: "M6 3h12v18H6zM9 8h6M9 12h6M9 16h4",
  trash: "M5 7h14M10 4h4M7 7l1 13h8l1-13M10.5 11v5M13.5 11v5",
  network: "M12 4a2 2 0 1 0 0 4 2 2 0 0 0 0-4M6 16a2 2 0 1 0 0 4 2 2 0 0 0 0-4M18 16a2 2 0 1 0 0 4 2 2 0 0 0 0-4M11 8l-4 8M13 8l4 8M8 18h8",
  people: "M9 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6M3 19c0-3 2.5-5 6-5s6 2 6 5M16 5.500a3 3 0 0 1 0 5M17.5 14.500c2 .7 3.5 2.3 3.5 4.5",
  disk: "M4 13l2.500-8h11l2.5 8v6H4zM4 13h16M16.5 16h.01",
  home: "M4 11l8-7 8 7M6 10v10h12V10M10 20v-6h4v6",
  upload: "M12 16V4M7 9l5-5 5 5M4 15v5h16v-5",
  download: "M12 4v12M7 11l5 5 5-5M4 15v5h16v-5",
  share: "M10 14l4-4M9 11l-3 3a3 3 0 0 0 4 4l3-3M15 13l3-3a3 3 0 0 0-4-4l-3 3",
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.500L20 20",
  info: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16M12 11v5M12 8h.01",
  warning: "M12 4l9 16H3zM12 10v4M12 17h.01",
  check: "M5 12.500l4.5 4.500L19 7",
  clock: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16M12 8v4l3 2",
  lock: "M6 11h12v9H6zM9 11V8a3 3 0 0 1 6 0v3",
  plus: "M12 5v14M5 12h14",
  minus: "M5 12h14",
  close: "M6 6l12 12M18 6L6 18",
  back: "M14.5 5l-7 7 7 7",
  next: "M9.5 5l7 7-7 7",
  pause: "M9 6v12M15 6v12",
  play: "M8 5l11 7-11 7z",
  again: "M19 12a7 7 0 1 1-2-5M19 4v4h-4",
  more: "M5 11.300a.7.7 0 1 0 .01 0M12 11.300a.7.7 0 1 0 .01 0M19 11.300a.7.7 0 1 0 .01 0",
  move: "M4 5h6l2 2.500h8V19H4zM8.5 13.200h7M13 10.700l2.5 2.500-2.5 2.5",
  pen: "M5 19l1-4L16 5l3 3L9 18zM14 7l3 3",
  shield: "M12 3.500l7 2.500v5.500c0 4.500-3 7.500-7 9-4-1.500-7-4.500-7-9V6zM9 12l2.2 2.200L15 10",
  sliders: "M4 8h9M17 8h3M4 16h3M11 16h9M15 6a2 2 0 1 0 0 4 2 2 0 0 0 0-4M9 14a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
};

export const pathOf = (name) => PATHS[name] ?? PATHS.file;

export function icon(name) {
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  for (const [key, value] of Object.entries({ viewBox: "0 0 24 24", "aria-hidden": "true", class: "icon" })) svg.setAttribute(key, value);
  const path = document.createElementNS("http://www.w3.org/2000/svg", "path");
  path.setAttribute("d", pathOf(name));
  svg.append(path);
  return svg;
}
