// Find a QR code in a picture, and read its dots (ISO/IEC 18004). The three large squares give its place and size; the
// small ones, found one from the other, follow the perspective and the bends of the paper. Points are `[x, y]`.

import { marksOf, VERSION_MAX, VERSION_MIN } from "./qr_decoding.js";

const CORNER = [1, 1, 3, 1, 1]; // dark, light, dark, light, dark: a line through a large square
const CORNERS_MAX = 6;
const VERSIONS_TRIED = 5;
const MARK_FLAWS_MAX = 3;
const REACH = 4; // dots around its expected place in which a small square is looked for

const plus = (point, step, times = 1) => [point[0] + step[0] * times, point[1] + step[1] * times];
const between = (from, to, share) => plus(from, plus(to, from, -1), share);
const distance = (one, other) => Math.hypot(...plus(one, other, -1));

// Yield what may be the code in an `ImageData`, the likeliest first: rows of dots, dark ones true.
export function* findGrids(picture) {
  const darkness = darknessOf(picture);
  for (const [corner, one, other] of triangles(findCorners(darkness, picture))) {
    const dots = (end) => 2 * distance(corner.at, end.at) / (dotSize(darkness, corner.at, end.at) + dotSize(darkness, end.at, corner.at));
    const guess = ((dots(one) + dots(other)) / 2 - 10) / 4;
    const versions = Array.from({ length: VERSION_MAX - VERSION_MIN + 1 }, (_, index) => VERSION_MIN + index)
      .filter((version) => Math.abs(version - guess) <= VERSIONS_TRIED / 2).sort((a, b) => Math.abs(a - guess) - Math.abs(b - guess));
    for (const version of versions) {
      const grid = sample(darkness, version, corner, one, other);
      yield grid;
      yield grid.map((row, y) => row.map((_, x) => grid[x][y])); // which corner is which is not known, and cameras mirror
    }
  }
}

// Return a function: how much darker than its surroundings the picture is at a point. So shadows do not matter.
function darknessOf({ data, width, height }) {
  const gray = (x, y) => { const at = 4 * (y * width + x); return data[at + 3] ? data[at + 1] : 255; };
  const sums = new Uint32Array((width + 1) * (height + 1));
  const sum = (x, y) => sums[y * (width + 1) + x];
  for (let y = 0; y < height; y++) {
    for (let x = 0, row = 0; x < width; x++) sums[(y + 1) * (width + 1) + x + 1] = sum(x + 1, y) + (row += gray(x, y));
  }
  const reach = Math.ceil(Math.max(width, height) / 30);
  return (across, down) => {
    const x = Math.floor(across), y = Math.floor(down);
    if (!(x >= 0 && y >= 0 && x < width && y < height)) return 0;
    const left = Math.max(x - reach, 0), top = Math.max(y - reach, 0), right = Math.min(x + reach, width), bottom = Math.min(y + reach, height);
    return 0.95 * (sum(right, bottom) - sum(left, bottom) - sum(right, top) + sum(left, top)) / ((right - left) * (bottom - top)) - gray(x, y);
  };
}

// Yield the middle and the width of each part of a line that looks like a large square.
function* crossings(isDark, from, to) {
  const runs = [0, 0, 0, 0, 0];
  for (let at = from, dark = false; at <= to; at++) {
    if ((at < to && isDark(at)) !== dark) {
      const width = runs[0] + runs[1] + runs[2] + runs[3] + runs[4];
      if (dark && runs.every((run, index) => Math.abs(7 * run / width - CORNER[index]) < 0.4 + 0.2 * CORNER[index])) yield [at - width / 2, width];
      runs.shift();
      runs.push(0);
      dark = !dark;
    }
    runs[4]++;
  }
}

// Return what looks most like large squares: where each is `at`, and its `width`.
function findCorners(darkness, { width, height }) {
  const found = [];
  for (let y = 0; y < height; y++) {
    for (const [x, wide] of crossings((at) => darkness(at, y) > 0, 0, width)) {
      const through = (isDark, middle) => [...crossings(isDark, Math.floor(middle - wide), Math.ceil(middle + wide))].find(([at]) => Math.abs(at - middle) < wide / 4);
      const down = through((at) => darkness(x, at) > 0, y);
      if (!down || !through((at) => darkness(x + at, down[0] + at) > 0, 0)) continue;
      const seen = { at: [x, down[0]], width: (wide + down[1]) / 2, count: 1 };
      const same = found.find((corner) => distance(corner.at, seen.at) < wide / 3);
      if (!same) found.push(seen);
      else Object.assign(same, { at: between(same.at, seen.at, 1 / ++same.count), width: same.width + (seen.width - same.width) / same.count });
    }
  }
  return found.sort((one, other) => other.count - one.count).slice(0, CORNERS_MAX);
}

// Yield three corners that may be those of one square, the one at the right angle first.
function* triangles(corners) {
  const alike = (one, other, factor) => one < factor * other && other < factor * one;
  for (const [last, c] of corners.entries()) {
    for (const [middle, b] of corners.slice(0, last).entries()) {
      for (const a of corners.slice(0, middle)) {
        for (const [corner, one, other] of [[a, b, c], [b, a, c], [c, a, b]]) {
          const sides = [one, other].map((end) => distance(corner.at, end.at));
          if (alike(...sides, 1.3) && alike(Math.hypot(...sides), distance(one.at, other.at), 1.15) && [one, other].every((end) => alike(corner.width, end.width, 1.5))) yield [corner, one, other];
        }
      }
    }
  }
}

// Return the size of a dot at a large square, in the direction of another: the middles of its frame are 6 dots apart.
function dotSize(darkness, from, to) {
  const length = distance(from, to);
  const frame = (sign) => {
    const edges = [];
    for (let at = 0; edges.length < 3 && at < length; at += 0.25) if (darkness(...between(from, to, sign * at / length)) > 0 === (edges.length === 1)) edges.push(at);
    return (edges[1] + edges[2]) / 2;
  };
  return (frame(1) + frame(-1)) / 6;
}

// Return the dots of a code of this version.
function sample(darkness, version, corner, one, other) {
  const size = 17 + 4 * version, marks = marksOf(version), last = marks.length - 1;
  const [right, down] = [one, other].map((end) => plus([0, 0], plus(end.at, corner.at, -1), 1 / (size - 7)));
  const move = (point, x, y) => plus(plus(point, right, x), down, y);
  const inner = (end, x, y) => { // the dot of a large square where a small one would have its middle
    const scale = 3 * end.width / (corner.width + one.width + other.width);
    return move(end.at, scale * x, scale * y);
  };
  const mesh = marks.map(() => []);
  for (const [row, y] of marks.entries()) {
    for (const [column, x] of marks.entries()) {
      const left = mesh[row][column - 1], above = mesh[row - 1]?.[column];
      if (!left && !above) mesh[row][column] = inner(corner, 3, 3);
      else if (!above && column === last) mesh[row][column] = inner(one, -3, 3);
      else if (!left && row === last) mesh[row][column] = inner(other, 3, -3);
      else {
        const expected = !above ? move(left, x - marks[column - 1], 0) : !left ? move(above, 0, y - marks[row - 1]) : plus(left, plus(above, mesh[row - 1][column - 1], -1));
        mesh[row][column] = findMark(darkness, expected, move);
      }
    }
  }
  const places = Array.from({ length: size }, (_, at) => {
    const cell = Math.max(0, Math.min(last - 1, marks.findLastIndex((mark) => mark <= at)));
    return [cell, (at - marks[cell]) / (marks[cell + 1] - marks[cell])];
  });
  return places.map(([row, y]) => places.map(([column, x]) =>
    darkness(...between(between(mesh[row][column], mesh[row][column + 1], x), between(mesh[row + 1][column], mesh[row + 1][column + 1], x), y)) > 0));
}

// Return the middle of the small square near a point: a dark dot in a light ring in a dark ring. If a stain hides it,
// return the point.
function findMark(darkness, expected, move) {
  const dots = Array.from({ length: 25 }, (_, index) => {
    const x = index % 5 - 2, y = Math.floor(index / 5) - 2;
    return [...move([0, 0], x, y), Math.max(Math.abs(x), Math.abs(y)) === 1 ? -2 : 1];
  });
  const tried = [];
  for (let y = -REACH; y <= REACH; y += 0.25) {
    for (let x = -REACH; x <= REACH; x += 0.25) {
      const at = move(expected, x, y);
      tried.push({ at, fit: dots.reduce((sum, dot) => sum + dot[2] * darkness(at[0] + dot[0], at[1] + dot[1]), 0) });
    }
  }
  const best = Math.max(...tried.map(({ fit }) => fit));
  // In a sharp picture, all points within one dot fit equally well.
  const middle = tried.filter(({ fit }) => fit >= 0.95 * best).reduce((mean, { at }, index) => between(mean, at, 1 / (index + 1)), expected);
  return dots.filter((dot) => dot[2] * darkness(...plus(middle, dot)) <= 0).length > MARK_FLAWS_MAX ? expected : middle;
}
