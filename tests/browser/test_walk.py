"""What a person with only a browser does in the first hour, with two others."""

from __future__ import annotations

import re
import struct
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Final

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import DESKTOP, PHONE, check_accessible
from tests.browser.dropping import drop
from tests.frontends.http.websites import Website, website

pytestmark = pytest.mark.big
START_MS: Final = 60_000
GAP: Final = 256 * 1024


def test_a_film_is_stored_found_shared_and_plays_on_without_its_owner(tmp_path: Path, browser: Browser) -> None:
    with ExitStack() as stack:

        def open_home(name: str, size: dict[str, int]) -> tuple[Website, Page]:
            site = stack.enter_context(website(tmp_path / name))
            context = browser.new_context(viewport=size)  # type: ignore[arg-type]
            stack.callback(context.close)
            page = context.new_page()
            page.goto(site.link)
            return site, page

        site, ann = open_home("Ann", DESKTOP)
        ann.get_by_role("button", name="Start a new network").click()
        ann.get_by_label("Your name").fill("Ann")
        ann.get_by_text("3", exact=True).click()
        ann.get_by_role("button", name="Set up capsa").click()
        ann.get_by_role("button", name="Make an invite").click(timeout=START_MS)
        _, ben = open_home("Ben", PHONE)
        _join(ben, "Ben", ann.get_by_label("The invite", exact=True).input_value())
        ann.get_by_role("button", name="Show and print").click()
        ann.frame_locator("iframe").locator(".words").wait_for()
        ann.get_by_role("button", name="I have the words on paper").click()
        ann.get_by_label("A photo").set_input_files({"name": "us.jpg", "mimeType": "image/jpeg", "buffer": b"us"})
        health = ann.locator(".health")
        expect(health).to_contain_text("until another computer joins. Invite a person", timeout=START_MS)
        ann.get_by_role("button", name="Invite another person").click()
        _, cleo = open_home("Cleo", PHONE)
        _join(cleo, "Cleo", ann.get_by_label("The invite", exact=True).input_value())
        ann.get_by_role("link", name="Files").first.click()
        check_accessible(ann)

        _make_film(tmp_path / "Summer film.mp4")
        drop(ann, tmp_path / "Summer film.mp4")
        expect(health).to_have_text("Your 2 files are safe at Ben's and Cleo's.", timeout=START_MS)
        ann.get_by_role("searchbox").fill("summer")
        ann.get_by_role("link", name="Summer film.mp4").click()
        assert _seek(ann, 30) >= 30
        check_accessible(ann)
        ann.get_by_role("button", name="Details", exact=True).click()
        for place in ("This computer", "Ben", "Cleo"):
            expect(ann.get_by_role("dialog").last.get_by_role("listitem").filter(has_text=place)).to_contain_text(
                "checked"
            )
        check_accessible(ann)
        ann.get_by_role("dialog").last.get_by_role("button", name="Share").click()
        text = ann.get_by_label("The share token").input_value()
        ann.get_by_role("button", name="Copy the token").click()
        ann.get_by_role("button", name="Close this message").click()  # it is not under the dialog
        check_accessible(ann)

        ben.get_by_role("link", name="Files").first.click()
        ben.get_by_role("searchbox").fill(text)
        assert _seek(ben, 10) >= 10
        check_accessible(ben)
        site.process.kill()
        assert _seek(ben, 50) >= 50
        expect(health).to_contain_text("does not answer: nothing is kept safe now", timeout=START_MS)
        ben.get_by_role("button", name="Keep a copy").click()
        expect(ben.get_by_role("button", name="Kept")).to_be_disabled(timeout=START_MS)
        ben.go_back()
        expect(ben.get_by_role("dialog")).to_have_count(0)


def _join(page: Page, name: str, invite: str) -> None:
    page.get_by_role("button", name="I was invited").click()
    page.get_by_label("The invite").fill(invite)
    expect(page.get_by_text("Connected to ")).to_be_visible(timeout=START_MS)
    check_accessible(page)
    page.get_by_label("Your name").fill(name)
    page.get_by_role("button", name="Join").click()
    expect(page.get_by_role("heading", name=f"Welcome, {name}")).to_be_visible(timeout=START_MS)


def _seek(page: Page, second: int) -> float:
    """Play the film from there; return where it is a little later."""
    player = page.locator("video")
    expect(player).to_be_visible()
    return float(
        player.evaluate(
            """(player, second) => new Promise((resolve, reject) => {
                player.onerror = () => reject(player.error);
                player.muted = true;
                player.ontimeupdate = () => {
                    if (!player.seeking && player.currentTime > second) resolve(player.currentTime);
                };
                player.currentTime = second;
                player.play();
            })""",
            second,
        )
    )


def _make_film(path: Path) -> None:
    """Write a minute of film of 30 MB: the small one beside this file, with noise between its chunks."""
    film = bytearray((Path(__file__).parent / "film.mp4").read_bytes())
    tables = [
        (found.end() + 8, struct.unpack_from(">I", film, found.end() + 4)[0]) for found in re.finditer(b"stco", film)
    ]
    places = sorted({place for at, count in tables for place in struct.unpack_from(f">{count}I", film, at)})
    moved = {place: place + number * GAP for number, place in enumerate(places)}
    for at, count in tables:
        old = struct.unpack_from(f">{count}I", film, at)
        struct.pack_into(f">{count}I", film, at, *(moved[place] for place in old))
    head = film.index(b"mdat", places[0] - 16) - 4
    noise = Random(20).randbytes(GAP)
    chunks = [bytes(film[place:end]) for place, end in zip(places, [*places[1:], len(film)], strict=True)]
    struct.pack_into(">I", film, head, len(film) - head + GAP * (len(places) - 1))
    path.write_bytes(bytes(film[: places[0]]) + noise.join(chunks))
