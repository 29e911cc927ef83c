"""A target on an rclone remote, in a real browser: a scheduled backup, and the recovery on a new computer."""

from __future__ import annotations

import pytest

import capsa
from tests.browser.conftest import DESKTOP, PHONE, check_accessible, press
from tests.browser.waiting import PATIENCE_MS, see
from tests.frontends.http.websites import website

pytestmark = pytest.mark.big
PLACE = "rclone:drive:attic"


def open_page(context, site):
    context.set_default_timeout(PATIENCE_MS)
    page = context.new_page()
    page.goto(site.link)
    return page


def test_an_address_takes_the_place_of_a_disk(tmp_path, browser):
    old, new, config = tmp_path / "old", tmp_path / "new", tmp_path / "rclone.conf"
    for folder in (old / "Documents", new, tmp_path / "cloud"):
        folder.mkdir(parents=True)
    (old / "Documents" / "letter").write_text("Vale!")
    config.write_text(f"[drive]\ntype = alias\nremote = {tmp_path / 'cloud'}\n")
    words = capsa.create_home(old / ".capsa", name="Ann").phrase

    with (
        website(old / ".capsa", HOME=str(old), RCLONE_CONFIG=str(config)) as site,
        browser.new_context(viewport=PHONE) as context,
    ):
        page = open_page(context, site)
        page.get_by_role("link", name="Backups", exact=True).click()
        press(page, "Add a disk or cloud storage …")
        page.get_by_label("Folder or address").fill("drive:attic")
        press(page, "Use it for backups")
        see(page, "which kind of remote location")
        check_accessible(page)
        page.get_by_label("Folder or address").fill(PLACE)
        press(page, "Use it for backups")
        see(page, "attic: has everything")
        press(page, "Choose a folder …", "Documents", "Back up this folder")
        see(page, "Last stored")
        press(page, "Check and repair: attic")
        see(page, "no damage was found")

    with (
        website(new / ".capsa", HOME=str(new), RCLONE_CONFIG=str(config)) as site,
        browser.new_context(viewport=DESKTOP) as context,
    ):
        page = open_page(context, site)
        page.get_by_role("button", name="I lost my computer").click()
        page.get_by_label("Your 24 recovery words").fill(words)
        page.get_by_label("On a disk, or in cloud storage").check()
        page.get_by_label("Folder or address").fill(PLACE)
        page.get_by_label("A name for this computer").fill("new laptop")
        press(page, "Find my files", "This one replaces it …: Ann", "Replace it", "Restore my folders")
        see(page, "It is back, and is backed up")
    assert (new / "Documents" / "letter").read_text() == "Vale!"
