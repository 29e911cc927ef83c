"""What a person does with earlier days on the page, in real Chromium."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import PHONE, check_accessible
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big
OpenPage = Callable[..., Page]


def test_a_folder_is_seen_and_brought_back_as_it_was(site: Site, open_page: OpenPage) -> None:
    name = "<i>soup & bread.txt"
    assert site.file("PUT", f"recipes/{name}", b"with salt").status == 201
    assert site.file("PUT", "recipes/old/cake.txt", b"with eggs").status == 201
    page = open_page("#/files/recipes%2F")
    page.get_by_role("link", name="Earlier days").click()
    expect(page.get_by_role("heading", name="No earlier days yet")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Make a snapshot now").click()
    expect(page.get_by_text("As it was on")).to_be_visible()

    assert site.file("PUT", f"recipes/{name}", b"no salt").status == 201
    assert site.file("DELETE", "recipes/old", query="?recursive=true").status == 200
    expect(page.get_by_role("link", name=name, exact=True)).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="What changed").click()
    changes = page.get_by_role("dialog", name="What changed in recipes")
    expect(changes.get_by_role("listitem")).to_have_text([f"{name}Changed · 9 B → 7 B", "old/cake.txtRemoved · 9 B"])
    check_accessible(page)
    page.keyboard.press("Escape")
    page.get_by_role("link", name=name, exact=True).click()
    expect(page.get_by_text("with salt")).to_be_visible()
    check_accessible(page)
    page.get_by_role("dialog").get_by_role("button", name="Restore").click()
    expect(page.get_by_text(f"{name} is as it was on")).to_be_visible()
    assert site.file("GET", f"recipes/{name}").body == b"with salt"
    page.keyboard.press("Escape")
    expect(page.get_by_role("row", name=name)).to_be_focused()
    page.keyboard.press("Home")
    page.keyboard.press("Enter")
    expect(page.get_by_role("link", name="cake.txt", exact=True)).to_be_visible()
    page.get_by_role("link", name="recipes", exact=True).click()
    page.get_by_role("button", name="Restore this folder").click()
    page.get_by_role("dialog").get_by_role("button", name="Restore").click()
    expect(page.get_by_text("1 file of recipes is as it was on")).to_be_visible()
    assert site.file("GET", "recipes/old/cake.txt").body == b"with eggs"
    page.get_by_role("link", name="Back to today").click()
    expect(page.get_by_role("link", name="old")).to_be_visible()

    page.goto(f"{site.url}/#/past/")
    page.get_by_role("link", name="recipes", exact=True).click()
    expect(page.get_by_role("heading", name="recipes")).to_be_visible()


def test_a_person_moves_along_the_days(site: Site, open_page: OpenPage) -> None:
    for number in range(3):
        assert site.file("PUT", f"tale {number}", b"x").status == 201
        assert site.call("POST", "/snapshots", {"name": f"number {number}"}).status == 201
    page = open_page("#/past/", viewport=PHONE)
    files = page.get_by_role("button", name="Restore tale")
    expect(files).to_have_count(3)
    page.get_by_role("slider").press("Home")
    expect(files).to_have_count(1)
    expect(page.get_by_text("number 0")).to_be_visible()
    page.get_by_role("button", name="Next snapshot").click()
    expect(files).to_have_count(2)
    page.reload()
    expect(files).to_have_count(2)
    check_accessible(page)


def test_bringing_everything_back_names_no_folder(site: Site, open_page: OpenPage) -> None:
    assert site.file("PUT", "soup.txt", b"with salt").status == 201
    page = open_page("#/past/")
    page.get_by_role("button", name="Make a snapshot now").click()
    expect(page.get_by_text("As it was on")).to_be_visible()
    assert site.file("PUT", "soup.txt", b"no salt").status == 201
    page.get_by_role("button", name="Restore everything").click()
    page.get_by_role("dialog").get_by_role("button", name="Restore").click()
    expect(page.get_by_text("1 file is as it was on")).to_be_visible()
