// Ways for an invite to come in other than by typing: a file, or the camera.

import { button, h, notifyProblem } from "./dom.js";

const SIZE_MAX = 100_000;
const LOOK_EVERY_MS = 250;

// Return the text of a file that the person chooses.
export function readFile() {
  return new Promise((resolve) => {
    const chooser = h("input", { type: "file", onchange: async () => resolve(await chooser.files[0].slice(0, SIZE_MAX).text()) });
    chooser.click();
  });
}

// Show the camera in `place` until it sees a code with an invite, which `take` is given.
export async function scan(place, take) {
  let stream;
  try {
    stream = await navigator.mediaDevices.getUserMedia({ video: { facingMode: "environment" } });
  } catch {
    notifyProblem({ message: "The camera cannot be used.", hint: "Paste the invite instead." });
    return;
  }
  const video = h("video", { playsinline: true, "aria-label": "What the camera sees" });
  video.muted = true;
  video.srcObject = stream;
  const detector = new BarcodeDetector({ formats: ["qr_code"] });
  const end = () => {
    clearInterval(timer);
    stream.getTracks().forEach((track) => track.stop());
    place.replaceChildren();
  };
  const timer = setInterval(async () => {
    const [code] = video.readyState < 2 ? [] : await detector.detect(video).catch(() => []);
    if (!code || !video.isConnected) return;
    end();
    take(code.rawValue);
  }, LOOK_EVERY_MS);
  place.replaceChildren(video, h("p", { class: "actions note" }, "Hold the code in front of the camera.", button("Stop", end)));
  await video.play();
}
