"""A new home, from `capsa web` to the recovery words, in a real browser."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

import capsa
from capsa.api.home.folder import DataDirectory
from tests.browser.conftest import check_accessible
from tests.frontends.http.websites import website

pytestmark = pytest.mark.big
START_MS = 60_000


def test_the_steps_go_on_after_a_reload_a_second_tab_and_a_killed_process(tmp_path: Path, browser: Browser) -> None:
    home = tmp_path / "ann"
    context = browser.new_context()
    with website(home) as site:
        page = context.new_page()
        page.goto(site.link)
        expect(page.get_by_role("heading", name="Keep your files safe")).to_be_visible()
        check_accessible(page)
        page.get_by_role("button", name="Start a new network").click()
        page.get_by_label("Your name").fill("Ann")
        page.get_by_text("3", exact=True).click()
        page.reload()
        expect(page.get_by_label("Your name")).to_have_value("Ann")
        expect(page.get_by_role("radio", name="3")).to_be_checked()
        check_accessible(page)
        site.process.kill()
        page.get_by_role("button", name="Set up capsa").click()
        expect(page.get_by_text("does not answer")).to_be_visible()
        assert not DataDirectory.exists(home)
    with website(home) as site:
        page, other = context.new_page(), context.new_page()
        page.goto(site.link)
        page.get_by_role("button", name="Start a new network").click()
        page.get_by_label("Your name").fill("Ann")
        other.goto(page.url)
        for tab in (page, other):
            expect(tab.get_by_label("Your name")).to_have_value("Ann")
        page.get_by_role("button", name="Set up capsa").click()
        expect(page.get_by_role("heading", name="Welcome, Ann")).to_be_visible(timeout=START_MS)
        other.get_by_label("Your name").fill("Eve")
        other.get_by_role("button", name="Set up capsa").click()
        expect(other.get_by_role("heading", name="Welcome, Ann")).to_be_visible(timeout=START_MS)
        site.process.kill()
    with website(home) as site:
        page.goto(site.link)
        page.get_by_role("link", name="First steps").click()
        _finish(page)
    context.close()


def _finish(page: Page) -> None:
    """Store something, print the words, and type some of them."""
    page.get_by_role("button", name="Make an invite").click()
    expect(page.get_by_role("img", name="The invite as a code to scan")).to_be_visible()
    page.get_by_label("A photo").set_input_files({"name": "me.jpg", "mimeType": "image/jpeg", "buffer": b"me"})
    expect(page.get_by_text("you have files to lose")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Show and print").click()
    cells = page.frame_locator("iframe").locator(".words td")
    expect(cells).to_have_count(24)
    words = [cell.split()[1] for cell in cells.all_inner_texts()]
    check_accessible(page)
    page.get_by_role("button", name="Close", exact=True).last.click()
    page.get_by_role("button", name="Test recovery").click()
    fields = page.get_by_label(re.compile(r"Word \d+"))
    for field in fields.all():
        field.fill("wrong")
    page.get_by_role("button", name="Check").click()
    expect(page.get_by_text("That is not right")).to_be_visible()
    check_accessible(page)
    for field in fields.all():
        field.fill(words[int(field.get_attribute("data-place") or 0) - 1])
    page.get_by_role("button", name="Check").click()
    expect(page.get_by_text("You have tested your recovery words.")).to_be_visible()


def test_a_silent_network_is_explained_and_joined_later(tmp_path: Path, browser: Browser) -> None:
    capsa.create_home(tmp_path / "ann", name="Ann", copies=1)
    with capsa.Client(tmp_path / "ann") as ann:
        invite = ann.invite().invite
    page = browser.new_page()
    with website(tmp_path / "ben") as site:
        page.goto(site.link)
        page.get_by_role("button", name="I was invited").click()
        page.get_by_label("The invite").fill(invite[:-5])
        expect(page.get_by_text("characters missing")).to_be_visible()
        page.get_by_label("The invite").fill(invite)
        expect(page.get_by_text("cannot be reached from outside")).to_be_visible()
        page.get_by_text("If neither household can be reached").click()
        expect(page.get_by_text("A third computer.")).to_be_visible()
        check_accessible(page)
        page.get_by_label("Your name").fill("Ben")
        page.get_by_text("Protect it with a passphrase").click()
        page.get_by_label("Passphrase").fill("correct horse")
        page.get_by_role("button", name="Join").click()
        page.get_by_role("button", name="Join without asking").click()
        expect(page.get_by_text("waiting to be admitted")).to_be_visible(timeout=START_MS)
        assert site.event()["event"] == "ready"
        capsa.Client(tmp_path / "ben").lock()
        page.reload()
        expect(page.get_by_role("heading", name="Your files are locked")).to_be_visible()
        check_accessible(page)
        page.get_by_label("Passphrase").fill("wrong")
        page.get_by_role("button", name="Unlock").click()
        expect(page.locator(".wrong")).to_contain_text("passphrase")
        page.get_by_label("Passphrase").fill("correct horse")
        page.get_by_role("button", name="Unlock").click()
        expect(page.get_by_text("waiting to be admitted")).to_be_visible()
    page.close()
