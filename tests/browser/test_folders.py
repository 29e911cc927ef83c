"""What a person does with folders, selections and settings on the page, in real Chromium."""

from __future__ import annotations

import zipfile

import pytest
from playwright.sync_api import expect

from capsa.api.home.settings import read_settings
from tests.api.household import fill
from tests.browser.conftest import PHONE, check_accessible, press
from tests.photos import photo

pytestmark = pytest.mark.big
MARKUP = "<img src=x onerror=document.title='owned'>&amp; #1 100%"
PATIENCE_MS = 120_000


def store(site, *paths):
    for path in paths:
        assert site.file("PUT", path, path.encode()).status == 201


def paths_of(site):
    return [file["key"] for file in site.call("GET", "/files").json["files"]]


def downloaded(page, name):
    with page.expect_download() as coming:
        press(page, name)
    with zipfile.ZipFile(coming.value.path()) as archive:
        return coming.value.suggested_filename, {name: archive.read(name) for name in archive.namelist()}


def test_a_selection_is_downloaded_dragged_and_moved_back(site, open_page):
    store(site, "p/a.txt", "p/b/c.txt", "p/old/z.txt", "p/stays.txt")
    page = open_page("#/files/p%2F")
    press(page, "Select a.txt", "Select b")
    check_accessible(page)
    assert downloaded(page, "Download") == ("p.zip", {"a.txt": b"p/a.txt", "b/c.txt": b"p/b/c.txt"})
    row = page.get_by_role("link", name="a.txt")
    row.drag_to(page.get_by_role("link", name="b", exact=True))  # not into what is dragged along
    row.drag_to(page.get_by_role("link", name="old", exact=True))
    expect(page.get_by_text("Moved 2 items to p/old.")).to_be_visible()
    assert paths_of(site) == ["p/old/a.txt", "p/old/b/c.txt", "p/old/z.txt", "p/stays.txt"]
    expect(row).to_be_hidden()
    press(page, "Undo")
    store(site, "a.txt")
    row.drag_to(page.get_by_label("Folders").get_by_role("link", name="Files"))
    expect(page.get_by_text("a.txt is already stored with different content.")).to_be_visible()
    assert site.file("GET", "a.txt").body == b"a.txt"


@pytest.mark.parametrize("options", [{}, {"viewport": PHONE, "has_touch": True}], ids=["desktop", "phone"])
def test_a_folder_is_renamed_moved_shared_removed_and_taken_back(site, open_page, options):
    store(site, "trip/a", "trip/day/b", "old/c")
    page = open_page(**options)
    press(page, "Actions for trip")
    check_accessible(page)
    press(page, "Rename")
    page.get_by_label("New name").fill(MARKUP)
    press(page, "Rename", f"Actions for {MARKUP}", "Move", "old")
    check_accessible(page)
    press(page, "Move here")
    expect(page.get_by_text(f"Moved {MARKUP} to old.")).to_be_visible()
    page.get_by_role("link", name="old").click()
    page.get_by_role("link", name=MARKUP).click()
    expect(page.get_by_role("heading", name=MARKUP)).to_be_visible()
    press(page, "Actions for this folder", "Share")
    cap = page.get_by_label("The share token").input_value()
    press(page, "Close")
    page.get_by_role("searchbox").fill(cap)
    assert downloaded(page, f"Download {MARKUP}.zip")[1].keys() == {f"{MARKUP}/a", f"{MARKUP}/day/b"}
    press(page, "Close", "Actions for this folder", "Remove", "Remove")
    expect(page.get_by_role("heading", name="old")).to_be_visible()
    if options:
        press(page, "More")
    page.get_by_role("link", name="Removed").click()
    expect(page.get_by_role("main").get_by_role("listitem")).to_contain_text(["2 files"])
    check_accessible(page)
    press(page, f"Restore old/{MARKUP}")
    expect(page.get_by_text("Nothing was removed")).to_be_visible()
    assert (paths_of(site), page.title()) == ([f"old/{MARKUP}/a", f"old/{MARKUP}/day/b", "old/c"], "Removed · capsa")


def test_a_picture_that_fails_shows_its_icon_and_holds_up_no_other(site, open_page):
    good = photo("red")
    size = good.index(b"\xff\xc0") + 5
    pictures = [good[:200], good[:size] + b"\xff\xdc\xff\xdc" + good[size + 4 :], b"\xff\xd8\xff<script>"] * 2
    for number, picture in enumerate([*pictures, good]):
        site.file("PUT", f"p/{number}.jpg", picture)
    page = open_page("#/files/p%2F")
    expect(page.get_by_role("row", name="6.jpg").locator("img")).to_be_visible(timeout=PATIENCE_MS)
    expect(page.locator(".tiles img:visible")).to_have_count(1)
    expect(page.locator(".notice")).to_have_count(0)


def test_a_backup_says_what_failed_and_an_earlier_day_comes_back(site, open_page, tmp_path):
    folder = fill(tmp_path / "work" / MARKUP, "letter.txt", "gone.txt", "same.txt")
    page = open_page("#/backups/")
    page.set_default_timeout(PATIENCE_MS)
    press(page, "Choose a folder …", "work", MARKUP)
    check_accessible(page)
    press(page, "Back up this folder")
    page.get_by_text("Last stored just now: 3 files. Backed up every hour.").wait_for()
    check_accessible(page)

    folder.rename(tmp_path / "unplugged")
    press(page, f"Back up now: {MARKUP}")
    page.get_by_role("main").get_by_text("cannot be read").wait_for()
    (tmp_path / "unplugged").rename(folder)
    page.get_by_role("link", name="Earlier days").click()
    press(page, "Restore this folder")
    (folder / "letter.txt").write_text("spoilt")
    (folder / "gone.txt").rename(folder / "new.txt")
    check_accessible(page)
    press(page, "Restore")
    page.get_by_text(f"Restored 2 files to {folder}.").wait_for()
    assert [(folder / name).read_text() for name in ("letter.txt", "gone.txt", "new.txt")] == [
        "letter.txt",
        "gone.txt",
        "gone.txt",
    ]
    assert [site.file("GET", path).body for path in paths_of(site) if path.startswith("before-restore/")] == [b"spoilt"]

    def with_a_loss(route):
        """Answer as the node does for a backup that cannot be read in full."""
        answer, readable = route.fetch().json(), {"id": "0123456789abcdef", "created": "2024-03-01T12:00:00Z"}
        for job in answer["restorations"]:
            job |= {"state": "failed", "problem": "1 file could not be restored.", "readable": readable}
        route.fulfill(json=answer)

    page.route("**/api/v1/restorations", with_a_loss)
    page.reload()
    press(page, "Restore that backup")
    with page.expect_request("**/local/backups/restore") as asked:
        press(page, "Restore here")
    assert asked.value.post_data_json["at"] == "0123456789abcdef"
    page.unroute_all(behavior="ignoreErrors")


def test_settings_are_changed_and_a_refusal_keeps_the_dialog(site, open_page):
    page = open_page("#/settings/")
    for name, typed, shown in (
        ("Space for the others", "2.5", "Up to 2.5 GB"),
        ("Copies of your files", "1", "On 1 other computer"),
        ("Upload limit", "8", "8 Mbit/s"),
        ("Name", MARKUP, MARKUP),
    ):
        press(page, f"Change … {name}")
        page.keyboard.type(f"{typed}\n")
        page.get_by_role("main").get_by_text(shown).wait_for()
    assert (read_settings(site.home).capacity, read_settings(site.home).limit_upload) == (2_500_000_000, 10**6)
    press(page, "Pause for 4 hours", "Resume sending", "Set one …")
    page.keyboard.type("correct horse")
    page.get_by_label("Repeat the new passphrase").press_sequentially("correct hose\n")
    expect(page.get_by_role("alert")).to_have_text("The two new passphrases differ.")
    check_accessible(page)
    page.get_by_label("Repeat the new passphrase").fill("correct horse")
    press(page, "Save")
    page.get_by_text("The new passphrase is set.").wait_for()
    press(page, "Make a key …")
    page.keyboard.type("scanner")
    page.get_by_label("The only folder").press_sequentially("scans\n")
    secret = page.get_by_label("Secret").input_value()
    check_accessible(page)
    assert site.ask("PUT", "/api/v1/files/scans/a", b"", {"Authorization": f"Bearer {secret}"}).status != 401
    press(page, "Done")
    page.get_by_text("can read, add in scans").wait_for()
    check_accessible(page)
