"""Files that are dropped on the page, and what may come between."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import check_accessible
from tests.browser.dropping import drop
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big
OpenPage = Callable[..., Page]


def test_a_dropped_folder_is_stored_as_it_is(site: Site, open_page: OpenPage, tmp_path: Path) -> None:
    folder = tmp_path / "dropped"
    names = ["100% #1?&+ü.txt", "back\\slash", "link.lnk", "<b>bold</b>", " spaces ", "in/here/😀", "nothing"]
    for name in names:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"" if name == "nothing" else name.encode())
    (folder / "hollow").mkdir()
    page = open_page("#/files/new%2F")
    expect(page.get_by_text("This folder is empty")).to_be_visible()
    check_accessible(page)
    drop(page, folder)
    expect(page.get_by_role("heading", name="8 files stored")).to_be_visible()
    expect(page.get_by_role("link", name="dropped")).to_be_visible()
    for name in names:
        assert site.file("GET", f"new/dropped/{name}").body == (b"" if name == "nothing" else name.encode())
    found = site.call("GET", "/files?prefix=new/dropped/hollow").json["files"]
    assert [(file["key"], file["kind"]) for file in found] == [("new/dropped/hollow", "folder")]


def test_an_upload_goes_on_after_a_reload(site: Site, open_page: OpenPage, tmp_path: Path) -> None:
    film = tmp_path / "film.bin"
    film.write_bytes(bytes(range(256)) * (100 * 1024 * 4))
    page = open_page()
    expect(page.get_by_role("button", name="Add files")).to_be_visible()  # before that, a drop has no folder
    page.context.set_offline(True)
    drop(page, film)
    expect(page.get_by_text("Waiting for the node on this computer.")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Pause").click()
    page.context.set_offline(False)
    page.reload()
    expect(page.get_by_role("heading", name="1 upload interrupted")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Resume").click()
    expect(page.get_by_role("heading", name="1 file stored")).to_be_visible(timeout=60_000)
    assert site.file("GET", "film.bin").body == film.read_bytes()


def test_a_full_disk_stops_the_queue_until_there_is_space(site: Site, open_page: OpenPage, tmp_path: Path) -> None:
    for name in ("one", "two"):
        (tmp_path / name).write_text(name)
    page = open_page()
    # A drop is lost if the element under the pointer is replaced in the same moment.
    expect(page.get_by_role("heading", name="Nothing is stored yet")).to_be_visible()
    expect(page.locator(".health")).to_be_visible()  # the banner moves everything below it
    full = '{"title": "The disk is full.", "status": 507, "hint": "Remove something.", "kind": "space"}'
    page.route("**/api/v1/files", lambda route: route.fulfill(status=507, body=full))
    drop(page, tmp_path / "one", tmp_path / "two")
    expect(page.get_by_text("The disk is full. Remove something.")).to_be_visible()
    check_accessible(page)
    page.unroute("**/api/v1/files")
    page.get_by_role("button", name="Resume").click()
    expect(page.get_by_role("heading", name="2 files stored")).to_be_visible()
    assert site.file("GET", "two").body == b"two"
