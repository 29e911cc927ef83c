"""The figures of the Backups page, and its switch for the local copy, for one person with a disk."""

from __future__ import annotations

import os
import re

import pytest
from playwright.sync_api import expect

from capsa.api.home.settings import read_settings
from tests.browser.conftest import check_accessible, press
from tests.browser.disks import disk
from tests.browser.waiting import see
from tests.releases.capsas import TODAY_IN_PROCESSES

__all__ = ["disk"]
pytestmark = pytest.mark.big


@pytest.fixture
def films(site, tmp_path):
    """A folder of 3 MB that has a schedule, and was backed up once."""
    (folder := tmp_path / "Films").mkdir()
    (folder / "sea.bin").write_bytes(os.urandom(3_000_000))
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(folder), "--every", "12h")
    return folder


def test_the_page_has_the_size_the_runs_and_the_free_space(films, site, disk, open_page):
    (films / "lake.bin").write_bytes(os.urandom(1_000_000))
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(films), "--to", str(disk))
    films.rename(films.with_name("moved"))
    page = open_page("#/backups/")
    press(page, "Back up now: Films")
    see(page, "2 stored, 1 failed")
    see(page, f"{films} · 4.0 MB")
    see(page, re.compile(r"\d [MGT]B free of \d"))
    bars = page.get_by_role("img", name="Chart of the runs of Films").locator("span > span")
    first, second, failed, *_ = bars.evaluate_all("all => all.map((bar) => bar.offsetHeight)")
    assert first > second > failed > 0
    check_accessible(page)
    press(page, "History of Films")
    expect(page.get_by_role("row")).to_contain_text(["cannot be read", "Stored1.0 MB", "Stored3.0 MB"])
    check_accessible(page)
    press(page, "Close")

    disk.rename(disk.with_name("unplugged"))
    disk.mkdir()  # a mount point stays
    assert site.local("GET", "/local/targets/space").json == {"spaces": []}
    see(page, "Its free space is shown while it is plugged in.")


def test_the_local_copy_can_be_switched_off_once_a_disk_has_the_files(films, site, disk, open_page):
    page, content = open_page("#/backups/"), (films / "sea.bin").read_bytes()
    see(page, "Your stored data takes 3.0 MB on this computer")
    see(page, str(site.home))
    expect(page.get_by_role("button", name="Switch off")).to_be_hidden()
    refused = site.local("POST", "/local/backups/local-copy", {"key": "Films", "keep": False})
    assert "No other place" in refused.json["title"]
    assert site.local("POST", "/local/backups/local-copy", {"key": "Other", "keep": True}).status == 404

    TODAY_IN_PROCESSES.ask(site.home, "target", "add", str(disk))
    press(page, "Switch off …: local copy of Films")
    see(page, "restoring a file needs USB-1")
    assert read_settings(site.home).keep[0].local_copy == "auto"
    press(page, "Switch off")
    see(page, re.compile(r"Your stored data takes [\d.]+ [kK]B on this computer"))
    assert site.file("GET", "Films/sea.bin").body == (films / "sea.bin").read_bytes() == content
    press(page, "Switch on …: local copy of Films", "Switch on")
    see(page, "Films: on")

    page = open_page("#/files/Films%2F")
    press(page, "Details of sea.bin")
    expect(page.locator(".holders li")).to_have_text([re.compile("^USB-1")])
