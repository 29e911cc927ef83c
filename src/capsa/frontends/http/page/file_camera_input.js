// Read an invite or a card from a file, a photo or the camera.

import { Problem } from "./api.js";
import { button, h, notifyProblem } from "./dom.js";
import { readGrid } from "./qr_decoding.js";
import { findGrids } from "./qr_detection.js";

const SIZE_MAX = 500_000;
const LOOK_EVERY_MS = 250;
const PHOTO_SIDES = [1600, 2600, 1000]; // pixels: a code may be small in a photo, or a photo grainy
const CAMERA_SIDE = 1920;

// Return the text of a file that the person chooses, or that of the QR code in a photo.
export async function readFile() {
  const file = await new Promise((resolve) => {
    const chooser = h("input", { type: "file", onchange: () => resolve(chooser.files[0]) });
    chooser.click();
  });
  if (!file.type.startsWith("image/")) return await readText(file);
  const photo = await createImageBitmap(file).catch(() => {
    throw new Problem({ title: "This browser cannot open this picture.", hint: "Save it as JPEG or PNG." });
  });
  for (const side of PHOTO_SIDES) {
    const text = await readCode(photo, photo.width, photo.height, side);
    if (text) return text;
  }
  throw new Problem({ title: "No code of capsa can be read in this picture.", hint: "Take a sharp photo of the code alone, from the front." });
}

// Decode UTF-8, or UTF-16 with a byte-order mark. Unlike `Blob.text`, a `FileReader` honours the mark.
async function readText(file) {
  const text = await new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result);
    reader.onerror = () => reject(reader.error);
    reader.readAsText(file.slice(0, SIZE_MAX));
  });
  if (/[\0\ufffd]/.test(text)) throw new Problem({ title: `${file.name} is not UTF-8 text.`, hint: "Save it as plain text in UTF-8." });
  return text;
}

// Few browsers read codes by themselves, and none on Linux.
async function readCode(picture, width, height, side) {
  const [found] = "BarcodeDetector" in window ? await new BarcodeDetector({ formats: ["qr_code"] }).detect(picture).catch(() => []) : [];
  if (found) return found.rawValue;
  const scale = Math.min(side / Math.max(width, height), 3);
  const canvas = h("canvas", { width: Math.ceil(width * scale), height: Math.ceil(height * scale) });
  const context = canvas.getContext("2d", { willReadFrequently: true });
  context.imageSmoothingQuality = "high";
  context.drawImage(picture, 0, 0, canvas.width, canvas.height);
  for (const grid of findGrids(context.getImageData(0, 0, canvas.width, canvas.height))) {
    const text = readGrid(grid);
    if (text) return text;
  }
  return "";
}

// Show the camera in `place` until it sees a code, whose text `take` is given.
export async function scan(place, take) {
  let stream;
  try {
    stream = await navigator.mediaDevices.getUserMedia({ video: { facingMode: "environment", width: { ideal: CAMERA_SIDE } } });
  } catch {
    notifyProblem({ message: "The camera cannot be used.", hint: "Choose a photo of the code, or paste the text." });
    return;
  }
  const video = h("video", { playsinline: true, "aria-label": "What the camera sees" });
  video.muted = true;
  video.srcObject = stream;
  place.replaceChildren(video, h("p", { class: "actions note" }, "Hold the code in front of the camera.", button("Stop", () => place.replaceChildren())));
  video.play().catch(() => {}); // it was stopped at once
  while (video.isConnected) {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
    const text = video.readyState >= video.HAVE_CURRENT_DATA && await readCode(video, video.videoWidth, video.videoHeight, CAMERA_SIDE);
    if (!text || !video.isConnected) continue;
    place.replaceChildren();
    take(text);
  }
  stream.getTracks().forEach((track) => track.stop());
}
