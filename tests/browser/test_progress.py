"""Running backups, remote copies, and households that cannot reach each other, in real Chromium."""

from __future__ import annotations

import os
import subprocess
import sys
import time

import pytest
from playwright.sync_api import expect

from tests.api.backup.staged import MB, staged_backup
from tests.browser.conftest import DESKTOP, PHONE, check_accessible
from tests.browser.partners import partner, site

__all__ = ["partner", "site"]
pytestmark = pytest.mark.big
PATIENCE_MS = 120_000


def sees(page, text):
    expect(page.get_by_text(text).first).to_be_visible(timeout=PATIENCE_MS)


def check_layout(page, picture):
    """Check both widths, and leave screenshots in the test's folder."""
    for size in (PHONE, DESKTOP):
        page.set_viewport_size(size)
        assert page.evaluate("document.documentElement.scrollWidth") <= size["width"]
        page.screenshot(path=picture.with_name(f"{picture.name}-{size['width']}.png"), full_page=True)
    check_accessible(page)


def test_a_scheduled_backup_is_shown_until_it_ends(site, open_page, tmp_path):
    (folder := tmp_path / "Pictures").mkdir()
    (folder / "a").write_text("a")
    os.mkfifo(gate := tmp_path / "gate")
    (site.home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{folder}"\nbefore = "cat {gate}"\n')
    page = open_page("#/backups/")
    sees(page, "Preparing, and looking for new and changed files.")
    bar = page.get_by_role("progressbar", name="Backup of Pictures")
    assert bar.get_attribute("value") is None
    gate.write_text("")
    sees(page, "Last stored just now: 1 file.")
    expect(bar).to_be_hidden(timeout=PATIENCE_MS)
    page.goto(f"{site.url}/#/files/Pictures%2F")
    expect(page.locator("[role=gridcell].copies").first).to_have_text("1 remote copy", timeout=PATIENCE_MS)


def test_a_backup_from_a_terminal_is_shown_without_a_total_and_vanishes_if_killed(site, open_page, tmp_path):
    os.mkfifo(gate := tmp_path / "gate")
    words = ["--home", site.home, "backup", "--as", "dump.sql", "--stdin-from", "cat", gate]
    page = open_page("#/backups/")
    with subprocess.Popen([sys.executable, "-m", "capsa", *words], cwd=tmp_path) as backup, gate.open("w"):
        try:
            sees(page, "Storing files.")
        finally:
            backup.kill()
    expect(page.get_by_role("progressbar")).to_be_hidden(timeout=PATIENCE_MS)


def test_the_time_left_is_as_exact_as_the_speed_allows(site, open_page, tmp_path):
    page = open_page("#/backups/")
    bar = page.get_by_role("progressbar")
    with staged_backup(site.home, "Pictures", time.time) as backup:
        backup.notes.enter("storing", 1000 * MB)
        backup.work(2, 3 * MB)
        sees(page, "Storing files: 6.0 MB of 1.0 GB. The time left is not known yet.")
        backup.work(28, 3 * MB)
        sees(page, "90.0 MB of 1.0 GB. About 5 minutes left for this step.")
        backup.work(30, MB)
        sees(page, "120 MB of 1.0 GB. Between 7 minutes and 15 minutes left for this step.")
        expect(bar).to_have_attribute("value", "0.12")
        check_layout(page, tmp_path / "storing")
        backup.work(1, 880 * MB)
        sees(page, "all 1.0 GB are read")
        assert bar.get_attribute("value") is None, "a full bar would look as if the backup hung"
        backup.notes.enter("copying", None)
        sees(page, "Waiting for the remote copies.")
        check_layout(page, tmp_path / "copying")


def test_copies_that_are_still_being_sent_are_shown(site, open_page, tmp_path):
    site.file("PUT", "first", b"Ben is connected")
    assert site.local("PATCH", "/settings", {"limit_upload": 50_000}).status == 200
    site.call("PUT", "/files/film?wait=false", os.urandom(20 * MB))
    page = open_page("#/backups/")
    sees(page, "MB still to send.")
    check_layout(page, tmp_path / "copies")


def test_the_remaining_choices_are_explained_while_nobody_answers(site, partner, open_page, tmp_path):
    site.file("PUT", "first", b"Ben is connected")
    page = open_page("#/network/")
    sees(page, "online")
    ways = page.get_by_text("If neither household can be reached")
    expect(ways).to_be_hidden()
    partner.close()
    for place in ("network", "welcome"):
        page.goto(f"{site.url}/#/{place}/")
        page.reload()
        ways.click(timeout=PATIENCE_MS)
        for choice in ("A third computer.", "A relay.", "A VPN."):
            sees(page, choice)
        check_layout(page, tmp_path / place)
