"""A person whose disk is full gets out of that with the web UI alone. The disks are small memory file systems."""

from __future__ import annotations

import os
import random
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import expect

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.browser.conftest import DESKTOP, PHONE, check_accessible, log_in, press
from tests.browser.waiting import PATIENCE_MS, see
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big
MB = 1_000_000
ODD_NAME = "<img src=x onerror=alert(1)> [2026] *.mp4"


@pytest.fixture
def mount(tmp_path):
    """Return a function that mounts an empty disk of a given size. This needs root."""
    mounted = []

    def mount(name, size):
        (place := tmp_path / name).mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", place], check=True)
        mounted.append(place)
        return place

    yield mount
    for place in mounted:
        subprocess.run(["umount", "--lazy", place], check=True)


@pytest.fixture
def documents(tmp_path):
    write(tmp_path / "Documents" / "letters" / "to Ben.txt", 300_000)
    write(tmp_path / "Documents" / "taxes.pdf", 2 * MB)
    return tmp_path / "Documents"


def write(path, size):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(random.Random(path.name).randbytes(size))


def read_all(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@contextmanager
def running(home):
    options = ("--listen", "none", "--http", "127.0.0.1:0")
    with NodeProcess.started(home, *options, environment={"HOME": str(home.parent)}) as node:
        yield Site(home, str(node.http))


@contextmanager
def opened(browser, site):
    with browser.new_context(viewport=DESKTOP) as context:
        context.set_default_timeout(PATIENCE_MS)
        yield log_in(context.new_page(), site)


def check_layout(page, name):
    """Check that the view is accessible and fits a phone. Save pictures of it in `$CAPSA_TEST_SCREENSHOTS`, if set."""
    check_accessible(page)
    page.emulate_media(color_scheme="light")
    for label, viewport in (("phone", PHONE), ("desktop", DESKTOP)):
        page.set_viewport_size(viewport)
        assert page.evaluate("document.documentElement.scrollWidth") <= viewport["width"]
        if folder := os.environ.get("CAPSA_TEST_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"{name}-{label}.png"))


def press_in_row(page, description, label):
    page.get_by_role("listitem").filter(has_text=description).get_by_role("button", name=label).click()


def follow_banner(page):
    page.locator("#standing").get_by_role("link", name="Free up space").first.click()


def wait_until_safe(page):
    expect(page.locator("#standing [data-safety=safe]")).to_be_visible(timeout=PATIENCE_MS)


def restore_from(disk, words, tmp_path):
    capsa.recover(words, home=tmp_path / "new", source=disk)
    with capsa.Client(tmp_path / "new") as client:
        client.restore_folder("Documents", tmp_path / "restored")
    return read_all(tmp_path / "restored" / "Documents")


def test_a_video_that_has_filled_the_backup_disk_is_excluded_and_deleted(tmp_path, mount, documents, browser):
    disk, home = mount("USB-1", 40 * MB), tmp_path / "home"
    words = capsa.create_home(home, name="Ann").phrase
    with capsa.Client(home) as client:
        client.add_target(disk)
        client.backup(documents, daily="03:00")
        write(documents / "videos" / ODD_NAME, 45 * MB)
        write(documents / "videos" / "birthday.mp4", 3 * MB)
        client.backup(documents)

    with running(home) as site, opened(browser, site) as page:
        see(page, "USB-1 is full.")
        check_layout(page, "0-banner")
        follow_banner(page)
        see(page, "USB-1 has no more space for your files.")
        check_layout(page, "1-full-target")

        press_in_row(page, "Current files of Documents", "Exclude files …")
        press(page, "Open videos", f"Choose {ODD_NAME}")
        check_layout(page, "2-exclude")
        press(page, "Exclude")
        see(page, "Excluded files of Documents that are still stored")
        check_layout(page, "3-excluded")

        press_in_row(page, "Excluded files of Documents", "Delete …")
        expect(page.get_by_label("Versions to delete").get_by_role("listitem")).to_have_text(
            [f"Documents/videos/{ODD_NAME}45.0 MB"]
        )
        assert page.locator("main img, dialog img").count() == 0
        check_layout(page, "4-remove")
        press(page, "Move to the bin")
        see(page, "Empty the bin of USB-1?")
        check_layout(page, "5-empty-target-bin")
        press(page, "Delete permanently")
        see(page, "It is up to date now.")
        see(page, "No disk is full")
        wait_until_safe(page)
        check_layout(page, "6-freed")

    (documents / "videos" / ODD_NAME).unlink()
    assert restore_from(disk, words, tmp_path) == read_all(documents)


def acknowledge_mass_change(page):
    press_in_row(page, "from before a mass change", "Acknowledge …")
    press(page, "Acknowledge")


def confirm_exclusions(page):
    press(page, "Confirm the exclusions …: Documents")
    see(page, "will no longer have 40 files")
    check_layout(page, "11-confirm-exclusions")
    press(page, "Back up what is left")


# A backup that keeps at most a twentieth of its files is refused. One that keeps more only reports a mass change.
@pytest.mark.parametrize(("other_files", "agree"), [(5, acknowledge_mass_change), (0, confirm_exclusions)])
def test_excluding_most_files_needs_one_more_answer(tmp_path, mount, documents, browser, other_files, agree):
    for number in range(other_files):
        write(documents / f"note {number}", 100)
    disk, home = mount("USB-1", 30 * MB), tmp_path / "home"
    words = capsa.create_home(home, name="Ann").phrase
    expected = read_all(documents)
    with capsa.Client(home) as client:
        client.add_target(disk)
        client.backup(documents, daily="03:00")
        for number in range(40):
            write(documents / "cache" / str(number), MB)
        client.backup(documents)

    with running(home) as site, opened(browser, site) as page:
        follow_banner(page)
        press(page, "Exclude files …: Documents", "Choose cache", "Exclude")
        agree(page)
        press_in_row(page, "Excluded files of Documents", "Delete …")
        press(page, "Move to the bin", "Delete permanently")
        see(page, "It is up to date now.")
        wait_until_safe(page)
    assert restore_from(disk, words, tmp_path) == expected


def test_a_deleted_video_stops_blocking_the_backup_disk(tmp_path, mount, documents, browser):
    disk, home = mount("USB-1", 40 * MB), tmp_path / "home"
    words = capsa.create_home(home, name="Ann").phrase
    with capsa.Client(home) as client:
        client.add_target(disk)
        write(documents / "film.mp4", 45 * MB)
        client.backup(documents)
        (documents / "film.mp4").unlink()
        client.backup(documents)

    with running(home) as site, opened(browser, site) as page:
        follow_banner(page)
        press_in_row(page, "Deleted files in earlier snapshots", "Delete …")
        press(page, "Move to the bin")
        see(page, "Empty the bin of USB-1?")
        press(page, "Cancel")
        see(page, "keeps its space until you empty the bin")
        press_in_row(page, "The bin of USB-1", "Empty the bin …")
        press(page, "Delete permanently")
        see(page, "It is up to date now.")
        wait_until_safe(page)
    assert restore_from(disk, words, tmp_path) == read_all(documents)


def test_a_full_computer_is_freed_by_forgetting_snapshots(tmp_path, mount, documents, browser):
    own_disk, disk = mount("computer", 300 * MB), mount("USB-1", 200 * MB)
    home = own_disk / "home"
    capsa.create_home(home, name="Ann")
    with capsa.Client(home) as client:
        client.add_target(disk)
        for name in ("old.iso", "older.iso"):
            write(documents / name, 40 * MB)
            client.backup(documents)
            (documents / name).unlink()
        client.backup(documents)

    with running(home) as site, opened(browser, site) as page:
        with (own_disk / "other files").open("wb") as filler:
            status = os.statvfs(own_disk)
            os.posix_fallocate(filler.fileno(), 0, status.f_bavail * status.f_frsize - 2 * MB)
        follow_banner(page)
        see(page, "This computer is short of disk space.")
        check_layout(page, "7-full-computer")

        press(page, "Forget snapshots …: Documents", "Continue")
        see(page, "Choose at least one snapshot.")
        press(page, "Select all")
        check_layout(page, "8-choose-snapshots")
        press(page, "Continue")
        see(page, "no longer has 2 of these files, so no copy will remain")
        check_layout(page, "9-forget")
        press(page, "Forget")
        see(page, "Empty the bin of this computer?")
        check_layout(page, "10-empty-bin")
        press(page, "Delete permanently")
        see(page, "Freed ")
        see(page, "No disk is full")
        assert os.statvfs(own_disk).f_bavail * status.f_frsize > 60 * MB


def test_a_deletion_that_has_changed_is_confirmed_again_and_enter_deletes_nothing(tmp_path, mount, documents, browser):
    home = tmp_path / "home"
    capsa.create_home(home, name="Ann")

    def store_and_delete(name):
        with capsa.Client(home) as client:
            write(documents / name, MB)
            client.backup(documents)
            (documents / name).unlink()
            client.backup(documents)

    with capsa.Client(home) as client:
        client.add_target(mount("USB-1", 100 * MB))
    store_and_delete("seen.bin")
    with running(home) as site, opened(browser, site) as page:
        page.get_by_role("link", name="Backups", exact=True).click()
        page.get_by_role("link", name="Disk space").click()
        press_in_row(page, "Deleted files in earlier snapshots", "Delete …")
        see(page, "Documents/seen.bin")
        store_and_delete("unseen.bin")
        press(page, "Move to the bin")
        see(page, "Nothing was deleted, because the backup has changed")
        see(page, "Documents/unseen.bin")
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog")).to_have_count(0)
        preview = site.local("POST", "/local/space/files/preview", {"key": "Documents", "use": "deleted"})
        assert preview.json["versions"] == 2


def test_locked_keys_ask_for_the_passphrase_and_a_phone_is_sent_to_the_computer(tmp_path, browser):
    home = tmp_path / "home"
    capsa.create_home(home, name="Ann", passphrase="zwölf Boxer")
    with running(home) as site:
        with browser.new_context(viewport=DESKTOP) as context:
            page = log_in(context.new_page(), site, "#/space/")
            page.get_by_label("Passphrase").fill("zwölf Boxer")
            press(page, "Unlock")
            see(page, "capsa stores nothing large that could be freed.")
        with browser.new_context(viewport=PHONE) as context:
            page = context.new_page()
            page.goto(site.url + site.call("POST", "/logins").json["path"])
            page.wait_for_url(f"{site.url}/")
            page.goto(f"{site.url}/#/space/")
            see(page, "Only at the computer itself")
