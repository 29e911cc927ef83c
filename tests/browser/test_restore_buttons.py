"""A file that was deleted from the disk has a labelled Restore wherever the web UI shows it."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.api.household import fill
from tests.browser.conftest import PHONE, check_accessible, press
from tests.browser.landscapes import landscape
from tests.browser.waiting import see
from tests.releases.capsas import TODAY_IN_PROCESSES

pytestmark = pytest.mark.big


@pytest.fixture
def pictures(site, tmp_path):
    """A folder of five photos that has a schedule, and was backed up once."""
    (folder := tmp_path / "Pictures").mkdir()
    for number in range(5):
        (folder / f"IMG_{number}.jpg").write_bytes(landscape(number))
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(folder), "--every", "12h")
    return folder


def confirm_restore(page, path):
    """Delete a file, accept the open question, and check that the file is back."""
    content = path.read_bytes()
    path.unlink()
    page.locator("dialog form").get_by_role("button", name="Restore").click()
    see(page, f"Restored 1 file to {path}.")
    assert path.read_bytes() == content
    expect(page.get_by_role("dialog")).to_have_count(0)


def test_a_photo_is_restored_from_its_viewer_its_details_and_its_tile(pictures, open_page):
    page = open_page("#/removed/")
    see(page, "It stays under Files until the next backup")
    check_accessible(page)
    page.get_by_role("link", name="Find a file to restore").click()
    page.get_by_role("link", name="Pictures", exact=True).click()
    page.get_by_role("link", name="IMG_0.jpg").click()
    expect(page.get_by_role("dialog").get_by_role("button", name="Restore")).to_have_text("Restore")
    check_accessible(page)
    press(page, "Restore")
    confirm_restore(page, pictures / "IMG_0.jpg")

    page = open_page("#/files/Pictures%2FIMG_1.jpg")
    press(page, "Details", "Restore …")
    confirm_restore(page, pictures / "IMG_1.jpg")

    page = open_page("#/files/Pictures%2F")
    page.get_by_role("row", name="IMG_2.jpg").focus()
    expect(page.get_by_role("button", name="Restore IMG_2.jpg")).to_have_text("Restore")
    check_accessible(page)
    press(page, "Restore IMG_2.jpg")
    confirm_restore(page, pictures / "IMG_2.jpg")


def test_earlier_days_show_the_thumbnail_of_a_photo_that_is_gone(pictures, site, open_page):
    (pictures / "IMG_2.jpg").unlink()
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(pictures))
    page = open_page("#/past/")
    see(page, "Choose a folder")
    check_accessible(page)
    page.get_by_role("link", name="Pictures", exact=True).click()
    page.get_by_role("slider").press("Home")
    row = page.get_by_role("row", name="IMG_2.jpg")
    expect(row.locator("img")).to_be_visible()
    expect(row.get_by_role("button")).to_have_text("Restore")
    check_accessible(page)
    press(page, "Restore IMG_2.jpg", "Restore")
    see(page, "Restored 1 file")
    assert (pictures / "IMG_2.jpg").read_bytes() == landscape(2)


def test_a_backup_without_a_schedule_has_restore_and_an_upload_has_none(site, open_page, tmp_path):
    folder = fill(tmp_path / "Letters", "2026/letter to <Ben>.txt", "tax.txt")
    TODAY_IN_PROCESSES.ask(site.home, "backup", str(folder))
    assert site.file("PUT", "Letters 2/letter to Cleo.txt", b"uploaded").status == 201
    (folder / "tax.txt").write_text("edited since")
    page = open_page()
    page.get_by_role("searchbox").fill("letter to")
    see(page, "letter to Cleo.txt")
    expect(page.get_by_role("button", name="Restore letter")).to_have_text(["Restore"])
    check_accessible(page)
    press(page, "Restore letter to <Ben>.txt")
    confirm_restore(page, folder / "2026" / "letter to <Ben>.txt")
    assert (folder / "tax.txt").read_text() == "edited since"

    page = open_page("#/files/Letters%2F")
    press(page, "Select tax.txt", "Select 2026")
    expect(page.get_by_role("button", name="Restore tax.txt")).to_be_visible()
    check_accessible(page)
    press(page, "Restore")
    page.get_by_label("Into another folder").check()
    press(page, "Restore")
    expect(page.get_by_label("Folder", exact=True)).to_have_value(str(tmp_path))
    press(page, "Restore here")
    see(page, f"Restored 1 file to {tmp_path / 'tax.txt'}.")
    assert (tmp_path / "tax.txt").read_text() == "tax.txt"
    assert (tmp_path / "2026" / "letter to <Ben>.txt").exists()


def test_a_phone_is_offered_a_download_instead(pictures, site, browser):
    with browser.new_context(viewport=PHONE) as context:
        page = context.new_page()
        page.goto(site.url + site.call("POST", "/logins").json["path"])
        page.wait_for_url(f"{site.url}/")
        page.goto(f"{site.url}/#/files/Pictures%2FIMG_0.jpg")
        press(page, "Restore")
        see(page, "open capsa on the computer that has the folder")
        with page.expect_download() as downloading:
            press(page, "Download")
        assert downloading.value.path().read_bytes() == landscape(0)
