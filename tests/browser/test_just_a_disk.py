"""One person with a disk, in a real browser: the first backup, the loss of the computer, and the recovery."""

from __future__ import annotations

import os
import re
import shutil

import pytest
from playwright.sync_api import expect

import capsa
from tests.browser.conftest import DESKTOP, PHONE, check_accessible, press
from tests.browser.disks import disk
from tests.browser.waiting import PATIENCE_MS, see
from tests.frontends.http.websites import website

__all__ = ["disk"]
pytestmark = pytest.mark.big


def describe(folder):
    return {
        path.relative_to(folder): (path.is_file() and path.read_bytes(), path.stat().st_mode, path.stat().st_mtime_ns)
        for path in folder.rglob("*")
    }


def test_a_disk_and_the_words_bring_back_a_lost_computer(tmp_path, disk, browser):
    user = tmp_path / "ann"
    (documents := user / "Documents").joinpath("letters", "empty").mkdir(parents=True)
    (documents / "letters" / "Grüße.txt").write_text("Vale!")
    (documents / "film.bin").write_bytes(os.urandom(300_000))
    (documents / "film.bin").chmod(0o640)
    before = describe(documents)

    with website(user / ".capsa", HOME=str(user)) as site, browser.new_context(viewport=DESKTOP) as context:
        words = back_up(open_page(context, site), disk)
    shutil.rmtree(user)
    user.mkdir()
    with website(user / ".capsa", HOME=str(user)) as site, browser.new_context(viewport=PHONE) as context:
        recover(open_page(context, site), disk, words)
    assert describe(documents) == before


@pytest.mark.parametrize("restores_first", [False, True])
def test_all_folders_come_back_before_or_after_the_replacement(tmp_path, disk, browser, monkeypatch, restores_first):
    old, new = tmp_path / "old", tmp_path / "new"
    monkeypatch.setenv("HOME", str(old))
    for name in ("Documents", "Videos"):
        (old / name).mkdir(parents=True)
        (old / name / "file").write_text(name)
    words = capsa.create_home(old / ".capsa", name="Ann").phrase
    with capsa.Client(old / ".capsa") as client:
        client.add_target(disk)
        client.backup(old / "Documents", daily="03:00")
        client.backup(old / "Videos")
    new.mkdir()
    monkeypatch.setenv("HOME", str(new))
    capsa.recover(words, home=new / ".capsa", source=disk)

    with website(new / ".capsa", HOME=str(new)) as site, browser.new_context(viewport=DESKTOP) as context:
        page = open_page(context, site)
        page.get_by_role("link", name="Backups", exact=True).wait_for()
        page.evaluate("location.hash = '#/homecoming/'")
        if restores_first:
            press(page, "Only restore its folders …: Ann")
            see(page, f"Videos goes to {new / 'Videos'}")
            press(page, "Restore them")
            expect(page.get_by_text("It is back, but is not backed up here")).to_have_count(2, timeout=PATIENCE_MS)
            (new / "Videos" / "file").write_text("edited")
        press(page, "This one replaces it …: Ann", "Replace it", "Restore my folders")
        see(page, "Your folders are back.")
    assert describe(new / "Documents") == describe(old / "Documents")
    assert (new / "Videos" / "file").read_text() == ("edited" if restores_first else "Videos")


def open_page(context, site):
    context.set_default_timeout(PATIENCE_MS)
    page = context.new_page()
    page.goto(site.link)
    return page


def back_up(page, disk):
    """Follow the first steps; return the recovery words."""
    page.get_by_role("button", name="Just me, with a disk").click()
    page.get_by_label("Your name").fill("Ann")
    expect(page.get_by_label("How much space")).to_be_hidden()
    press(page, "Continue", "Choose a disk …")
    page.get_by_label("Folder or address").fill(str(disk / "missing"))
    press(page, "Use it for backups")
    see(page, "There is no folder")
    page.get_by_label("Folder or address").fill(str(disk))
    check_accessible(page)
    press(page, "Use it for backups")
    see(page, "USB-1: has everything")
    press(page, "Choose a folder …", "Documents", "Back up this folder")
    expect(page.locator(".health")).to_contain_text("recovery", timeout=PATIENCE_MS)
    expect(page.get_by_text("Invite somebody")).to_be_hidden()
    press(page, "Show and print")
    kit = page.frame_locator("iframe").locator(".words").inner_text()
    press(page, "I have the words on paper")
    see(page, "files are safe on USB-1")

    page.get_by_role("link", name="Backups", exact=True).click()
    see(page, "Last stored")
    press(page, "Check and repair: USB-1")
    see(page, "no damage was found")
    see(page, "can be unplugged")
    check_accessible(page)
    page.get_by_role("link", name="Documents", exact=True).click()
    expect(page.get_by_role("row", name="film.bin")).to_contain_text("on your backup storage")
    return " ".join(re.findall("[a-z]+", kit))


def recover(page, disk, words):
    page.get_by_role("button", name="I lost my computer").click()
    page.get_by_label("Your 24 recovery words").fill(words)
    page.get_by_label("On a disk, or in cloud storage").check()
    press(page, "Choose a folder …")
    expect(page.get_by_label("Folder", exact=True)).not_to_have_value("", timeout=PATIENCE_MS)
    page.get_by_label("Folder", exact=True).fill(str(disk))
    press(page, "Use this folder")
    expect(page.get_by_label("Folder or address", exact=True)).to_have_value(str(disk), timeout=PATIENCE_MS)
    page.get_by_label("A name for this computer").fill("new laptop")
    check_accessible(page)
    press(page, "Find my files")
    see(page, "USB-1 was last updated on")
    press(page, "This one replaces it …: Ann")
    expect(page.get_by_role("dialog")).not_to_contain_text("No copy left", timeout=PATIENCE_MS)
    press(page, "Replace it", "Restore my folders")
    see(page, "It is back, and is backed up")
    page.get_by_role("link", name="Finish setting up this computer").click()
    see(page, "files are safe on USB-1")

    page.get_by_role("link", name="Backups", exact=True).click()
    press(page, "Remove …: USB-1", "Stop using it")
    see(page, "Back up to a disk, too")
    press(page, "Add a disk or cloud storage …")
    expect(page.get_by_label("File with the access key")).to_be_hidden()
    page.get_by_label("Folder or address").fill("s3://backups/ann")
    page.get_by_label("File with the access key").fill("key.txt")
    press(page, "Use it for backups")
    see(page, "This is not the full path")
