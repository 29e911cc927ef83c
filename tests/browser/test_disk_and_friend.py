"""Where the web UI says that files are, for somebody with a friend: on a disk too, and without a local copy."""

from __future__ import annotations

import os
import re

import pytest
from playwright.sync_api import expect

from capsa.frontends.cli.demo.processes import run_well
from tests.api.household import fill
from tests.browser.conftest import check_accessible, press
from tests.browser.disks import disk
from tests.browser.partners import partner, site
from tests.browser.waiting import see

__all__ = ["disk", "partner", "site"]
pytestmark = pytest.mark.big


def test_the_disk_is_among_the_places_of_a_file_and_counts_without_the_friend(site, disk, open_page, tmp_path):
    run_well(site.home, "backup", str(fill(tmp_path / "Letters", "a.txt", "b.txt")), "--to", str(disk))
    page = open_page("#/files/Letters%2F")
    press(page, "Details of a.txt")
    expect(page.locator(".holders li")).to_contain_text(["This computer", "Ben", "USB-1"])
    check_accessible(page)

    page = open_page("#/network/")
    page.get_by_role("button", name=re.compile("^Ben.*: What if")).press("Enter")
    see(page, "This counts the copies on USB-1.")
    expect(page.get_by_text("single copy")).to_be_hidden()


def test_the_local_copy_is_switched_off_for_a_friends_copy(site, open_page, tmp_path):
    (films := tmp_path / "Films").mkdir()
    (films / "sea.bin").write_bytes(content := os.urandom(3_000_000))
    run_well(site.home, "backup", str(films), "--every", "12h")
    page = open_page("#/backups/")
    see(page, "Your stored data takes 3.0 MB")
    press(page, "Switch off …: local copy of Films")
    see(page, "restoring a file needs Ben")
    press(page, "Switch off")
    see(page, re.compile(r"Your stored data takes [\d.]+ kB"))
    assert site.file("GET", "Films/sea.bin").body == content
