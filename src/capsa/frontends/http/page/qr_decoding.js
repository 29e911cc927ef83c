// Read the text in the dots of a QR code (ISO/IEC 18004), as capsa draws cards and invites: capitals and digits, at the
// lowest level of error correction.

export const VERSION_MIN = 7;
export const VERSION_MAX = 40;

// By version: into how many blocks the bytes are dealt, and how many bytes of each correct errors.
const BLOCKS = [2, 2, 2, 4, 4, 4, 4, 4, 6, 6, 6, 6, 7, 8, 8, 9, 9, 10, 12, 12, 12, 13, 14, 15, 16, 17, 18, 19, 19, 20, 21, 22, 24, 25];
const CORRECTING = [20, 24, 30, 18, 20, 24, 26, 30, 22, 24, 28, 30, 28, 28, 28, 28, 30, 30, 26, 28, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30];
const LETTERS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ $%*+-./:";
const ALPHANUMERIC = 0b0010;
// A dot is inverted where the mask is 0.
const MASKS = [
  (x, y) => (x + y) % 2, (_x, y) => y % 2, (x) => x % 3, (x, y) => (x + y) % 3, (x, y) => (Math.floor(x / 3) + Math.floor(y / 2)) % 2,
  (x, y) => x * y % 2 + x * y % 3, (x, y) => (x * y % 2 + x * y % 3) % 2, (x, y) => ((x + y) % 2 + x * y % 3) % 2,
];

// The rows, and columns, in which the small squares have their middles.
export function marksOf(version) {
  const count = Math.floor(version / 7) + 2;
  const step = 2 * Math.floor((8 * version + 3 * count + 5) / (4 * count - 4));
  return Array.from({ length: count }, (_, index) => (index ? 10 + 4 * version - step * (count - 1 - index) : 6));
}

// Return the text of a grid, or "". All masks are tried: only with the right one can errors be corrected.
export function readGrid(grid) {
  const version = (grid.length - 17) / 4;
  const places = placesOf(version);
  for (const mask of MASKS) {
    const dealt = new Uint8Array(places.length >> 3);
    places.forEach(([x, y], bit) => { dealt[bit >> 3] |= (grid[y][x] ^ !mask(x, y)) << 7 - bit % 8; });
    const bytes = gather(dealt, BLOCKS[version - VERSION_MIN], CORRECTING[version - VERSION_MIN]);
    if (bytes) return lettersOf(bytes, version);
  }
  return "";
}

// Where the bits lie, in their order: two columns at a time from the right, up and down in turn, around the squares.
function placesOf(version) {
  const size = 17 + 4 * version, far = size - 8, marks = marksOf(version);
  const inCorner = (x, y) => (x < 9 && (y < 9 || y >= far)) || (x >= far && y < 9);
  const near = Array.from({ length: size }, (_, at) => marks.find((mark) => Math.abs(mark - at) <= 2));
  const taken = (x, y) => y === 6 || inCorner(x, y) || (Math.min(x, y) < 6 && Math.max(x, y) >= far - 3) || (near[x] && near[y] && !inCorner(near[x], near[y]));
  const places = [];
  for (let right = size - 1, upwards = true; right > 0; right -= right === 8 ? 3 : 2, upwards = !upwards) {
    for (let step = 0; step < size; step++) {
      const y = upwards ? size - 1 - step : step;
      for (const x of [right, right - 1]) if (!taken(x, y)) places.push([x, y]);
    }
  }
  return places;
}

// Return the bytes of the text, corrected, from those that were dealt to the blocks in turn; null if too many are wrong.
function gather(dealt, count, correcting) {
  const total = dealt.length - count * correcting, longer = total % count, even = total - longer;
  const bytes = [];
  for (let block = 0; block < count; block++) {
    const share = (from, to) => dealt.slice(from, to).filter((_, index) => index % count === block);
    const more = block >= count - longer ? [dealt[total - count + block]] : [];
    const corrected = correct([...share(0, even), ...more, ...share(total)], correcting);
    if (!corrected) return null;
    bytes.push(...corrected.slice(0, -correcting));
  }
  return bytes;
}

// The field of 256 elements, by powers of 2. A polynomial has its lowest coefficient first.
const POWERS = [1];
while (POWERS.length < 255) POWERS.push(POWERS.at(-1) << 1 ^ (POWERS.at(-1) > 127 ? 0x11d : 0));
const LOGS = Array.from({ length: 256 }, (_, value) => POWERS.indexOf(value));
const times = (one, other) => (one && other ? POWERS[(LOGS[one] + LOGS[other]) % 255] : 0);
const inverse = (value) => POWERS[(255 - LOGS[value]) % 255];
const valueAt = (polynomial, x) => polynomial.reduceRight((sum, coefficient) => times(sum, x) ^ coefficient, 0);

// Correct a block of a Reed-Solomon code: Berlekamp and Massey tell where the errors are, and Forney what they are.
function correct(block, correcting) {
  const received = block.toReversed();
  const syndromes = POWERS.slice(0, correcting).map((x) => valueAt(received, x));
  let locator = [1], before = [1], errors = 0;
  const product = (place) => locator.reduce((sum, coefficient, index) => sum ^ times(coefficient, syndromes[place - index]), 0);
  for (let place = 0; place < correcting; place++) {
    const miss = product(place);
    before = [0, ...before];
    if (!miss) continue;
    const next = Array.from({ length: Math.max(locator.length, before.length) }, (_, index) => locator[index] ^ times(miss, before[index]));
    if (2 * errors <= place) [before, errors] = [locator.map((coefficient) => times(coefficient, inverse(miss))), place + 1 - errors];
    locator = next;
  }
  const wrong = [...received.keys()].filter((place) => !valueAt(locator, inverse(POWERS[place])));
  if (wrong.length !== errors || 2 * errors > correcting) return null;
  const evaluator = syndromes.map((_, place) => product(place));
  const odd = locator.map((coefficient, index) => (index % 2) * coefficient);
  for (const place of wrong) {
    const x = inverse(POWERS[place]);
    received[place] ^= times(valueAt(evaluator, x), inverse(valueAt(odd, x)));
  }
  return received.reverse();
}

function lettersOf(bytes, version) {
  const bits = bytes.map((byte) => byte.toString(2).padStart(8, "0")).join("");
  let at = 0;
  const take = (count) => parseInt(bits.slice(at, at += count), 2);
  if (take(4) !== ALPHANUMERIC) return "";
  let text = "";
  for (let left = take(version < 10 ? 9 : version < 27 ? 11 : 13); left > 0; left -= 2) {
    const value = take(left > 1 ? 11 : 6);
    text += (left > 1 ? LETTERS.charAt(value / 45) : "") + LETTERS.charAt(value % 45);
  }
  return text;
}
