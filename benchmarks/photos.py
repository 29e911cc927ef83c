"""A folder of photos that lie elsewhere, in Chromium: `python -m benchmarks.photos [--photos 20000]`.

One node stores and publishes them, one holds the copies, and the first is then switched off. The owner's second
computer and another member, which hold nothing, each open the folder for the first time, in a page that is loaded.
"""

from __future__ import annotations

import argparse
import json
import random
import shutil
import tempfile
import time
from pathlib import Path
from typing import Final

from PIL import Image
from playwright.sync_api import Browser, sync_playwright

import capsa
from benchmarks import ground
from benchmarks.http import Site
from benchmarks.network import Network, meet, network
from benchmarks.processes import FailedError, Home, Node, node, telling_failures

_FULL_SIZE: Final = 120
"""So many photos at the beginning are as a phone makes them; the rest are tiny, and all differ."""
_WINDOW: Final = {"width": 1600, "height": 1100}
_FIRST_SCREEN: Final = """async (place) => {
  performance.clearResourceTimings();
  const began = performance.now();
  location.hash = place;
  while (performance.now() - began < 60000) {
    await new Promise(requestAnimationFrame);
    const tiles = [...document.querySelectorAll(".tiles .space [role=row]")];
    const seen = tiles.filter((one) => one.getBoundingClientRect().top < innerHeight);
    if (!seen.length || !seen.every((one) => one.querySelector("img")?.naturalWidth)) continue;
    const loaded = performance.getEntriesByType("resource");
    const sum = (part) => loaded.reduce((size, one) => size + one.name.includes(part) * one.transferSize, 0);
    return [seen.length, performance.now() - began, sum(""), sum("/thumbnails/")];
  }
  throw new Error("The pictures did not come.");
}"""
_SCROLL: Final = """async () => {
  const tasks = [0];
  const note = (list) => tasks.push(...list.getEntries().map((one) => one.duration));
  new PerformanceObserver(note).observe({ type: "longtask" });
  for (let frame = 0; frame < 200; frame++) {
    scrollBy(0, frame < 100 ? 60 : document.documentElement.scrollHeight / 100);
    await new Promise(requestAnimationFrame);
  }
  return Math.max(...tasks);
}"""


def _noise(rng: random.Random, width: int, size: tuple[int, int]) -> Image.Image:
    height = width * 3 // 4
    return Image.frombytes("RGB", (width, height), rng.randbytes(3 * width * height)).resize(size)


def make_photos(folder: Path, numbers: range) -> None:
    """Write JPEG files. Those of 12 megapixels have shapes, texture and grain, so that they compress like photos."""
    rng, full = random.Random(numbers.start), (4000, 3000)
    detail = Image.blend(_noise(rng, 120, full), _noise(rng, 2000, full), 0.4)
    folder.mkdir(exist_ok=True)
    for number in numbers:
        image = Image.blend(_noise(rng, 12, full), detail, 0.3) if number < _FULL_SIZE else _noise(rng, 4, (64, 48))
        image.save(folder / f"IMG_{number:05}.jpg", quality=90)


def _store(net: Network, folder: Path, count: int) -> str:
    """Store and publish the photos; return the album's path."""
    with capsa.Client(net.home.home.root) as client:
        for numbers in (range(_FULL_SIZE), range(_FULL_SIZE, count)):
            make_photos(folder, numbers)
            size = (folder / f"IMG_{numbers.start:05}.jpg").stat().st_size
            net.put("-r", folder, copies=1)
            began, made = time.perf_counter(), client.update_thumbnails()
            print(
                f"{made:,} thumbnails of photos of {size / 1e3:,.0f} kB: {time.perf_counter() - began:.1f} s",
                flush=True,
            )
        began, _ = time.perf_counter(), client.update_thumbnails()
        print(f"an update without changes: {(time.perf_counter() - began) * 1e3:.0f} ms")
        return client.publish(folder.name).path


def _view(browser: Browser, who: str, viewer: Node, place: str) -> None:
    url = (viewer.home.root / "http.address").read_text().strip()
    with browser.new_context(viewport=_WINDOW) as context:
        page = context.new_page()
        page.goto(url + json.load(Site(viewer).ask("POST", "/api/v1/logins"))["path"])
        page.wait_for_url(f"{url}/")
        with page.expect_response("**/api/v1/health/banner"):
            page.goto(f"{url}/?#/files/")
        tiles, milliseconds, size, pictures = page.evaluate(_FIRST_SCREEN, place)
        print(f"{who}: {tiles} tiles in {milliseconds:.0f} ms, {size / 1e3:.0f} kB ({pictures / 1e3:.0f} of pictures)")
        longest = page.evaluate(_SCROLL)
        print(f"  longest task while scrolling: {f'{longest:.0f}' if longest else 'under 50'} ms", flush=True)
    if (viewer.home.root / "thumbnails").exists():
        raise FailedError(f"The {who} fetched photos to make their thumbnails.")


def measure(folder: Path, count: int) -> None:
    """Print a line for each measurement."""
    with network(folder / "homes", 1) as net:
        guest = Home("guest", net.home.home.root.with_name("guest"), net.home.home.place)
        guest.run("--quiet", "join", str(net.home.home.ask("--quiet", "invite")["invite"]), "--no-passphrase")
        with node(guest, "--capacity", "0") as member, sync_playwright() as playwright:
            meet((*net.nodes, member))
            album = _store(net, folder / "Photos", count)
            net.home.kill()
            chromium = shutil.which("chromium")
            with playwright.chromium.launch(
                executable_path=chromium, args=["--disable-background-networking"]
            ) as browser:
                _view(browser, "second computer", net.fetcher, "#/files/Photos/")
                _view(browser, "member", member, f"#/shared/{album}/")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.photos", description="Time a screen of thumbnails.")
    parser.add_argument("--photos", type=int, default=20_000, help="in the folder (20000)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    with telling_failures():
        ground.check(options.folder, 2 * 1024**3)
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
            measure(Path(folder), max(options.photos, _FULL_SIZE + 1))


if __name__ == "__main__":
    main()
