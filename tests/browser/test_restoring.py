"""Restoring and uploading in a backed-up folder, and a recovery while the friend's computer hangs."""

from __future__ import annotations

import os
import signal
from contextlib import ExitStack

import pytest
from playwright.sync_api import expect

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.api.household import fill
from tests.browser.conftest import DESKTOP, check_accessible, log_in, press
from tests.frontends.http.conftest import Site
from tests.releases.capsas import TODAY_IN_PROCESSES

pytestmark = pytest.mark.big
PATIENCE_MS = 180_000


@pytest.fixture
def photos(site, tmp_path):
    """A folder with a schedule. Between its two backups, one photo was deleted and one was edited."""
    folder = fill(tmp_path / "Photos", "sea.txt", "lake.txt", *(f"{number}.txt" for number in range(10)))
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(folder), "--daily", "03:00")
    (folder / "sea.txt").unlink()
    (folder / "lake.txt").write_text("edited")
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(folder))
    return folder


def test_a_removed_photo_is_restored_to_the_disk(photos, open_page):
    page = open_page("#/removed/")
    page.set_default_timeout(PATIENCE_MS)
    page.get_by_text("A file that is in a snapshot stays for as long as that snapshot").wait_for()
    check_accessible(page)
    press(page, "Restore Photos/sea.txt")
    page.get_by_text(f"It is on the disk at {photos / 'sea.txt'}.").wait_for()
    assert (photos / "sea.txt").read_text() == "sea.txt"


def test_an_older_version_replaces_the_file_on_the_disk_after_a_question(photos, open_page):
    page = open_page("#/files/Photos%2F")
    page.set_default_timeout(PATIENCE_MS)
    page.get_by_role("link", name="lake.txt").click()
    press(page, "Details")
    page.locator(".versions").get_by_role("button", name="Restore").click()
    page.get_by_text("It replaces the file on the disk.").wait_for()
    assert (photos / "lake.txt").read_text() == "edited"
    press(page, "Restore")
    page.get_by_text("Restored 1 file to").wait_for()
    assert (photos / "lake.txt").read_text() == "lake.txt"


def test_a_backup_offers_no_upload_and_refuses_a_pasted_file(photos, site, open_page):
    page = open_page("#/files/Photos%2F")
    page.set_default_timeout(PATIENCE_MS)
    expect(page.locator(".title .primary:visible")).to_have_text(["Restore this folder"])
    for name in ("Add files", "Add folder", "New folder"):
        expect(page.get_by_role("button", name=name)).to_be_hidden()
    page.evaluate("""() => {
        const clipboardData = new DataTransfer();
        clipboardData.items.add(new File(["new"], "new.txt"));
        dispatchEvent(new ClipboardEvent("paste", { clipboardData }));
    }""")
    page.get_by_text("Nothing was uploaded, because Photos is the backup of a folder on this computer.").wait_for()
    assert site.file("GET", "Photos/new.txt").status == 404


def test_a_recovery_names_the_suspended_holder_and_announces_no_loss(tmp_path, browser):
    ann, ben, new = tmp_path / "ann", tmp_path / "ben", tmp_path / "new"
    TODAY_IN_PROCESSES.ask(ben, "init", "--name", "Ben", "--copies", "1")
    with ExitStack() as stack:
        holder = stack.enter_context(TODAY_IN_PROCESSES.up(ben))
        invite = TODAY_IN_PROCESSES.ask(ben, "invite")["invite"]
        joined = TODAY_IN_PROCESSES.ask(ann, "join", "--name", "Ann", stdin=invite)
        (words := tmp_path / "words").write_text(joined["phrase"])
        TODAY_IN_PROCESSES.ask(ann, "backup", str(fill(tmp_path / "Documents", "letter.txt", "tax.txt")))
        (card := tmp_path / "card").write_text(TODAY_IN_PROCESSES.ask(ben, "card")["card"])
        TODAY_IN_PROCESSES.ask(new, "recover", str(card), "--name", "new", "--phrase-file", str(words))
        node = stack.enter_context(NodeProcess.started(new, "--listen", "none", "--http", "127.0.0.1:0"))
        page = stack.enter_context(browser.new_context(viewport=DESKTOP)).new_page()
        page.set_default_timeout(PATIENCE_MS)
        replace = log_in(page, Site(new, str(node.http)), "#/homecoming/").get_by_label("This one replaces it …: Ann")
        replace.wait_for()
        os.kill(holder.pid, signal.SIGSTOP)
        stack.callback(os.kill, holder.pid, signal.SIGCONT)
        replace.click()
        told = page.get_by_role("dialog")
        expect(told).to_contain_text("Ben did not answer, so the copies of 2 files could not", timeout=PATIENCE_MS)
        expect(told).not_to_contain_text("No copy left")
