from __future__ import annotations

from collections.abc import Callable

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import check_accessible
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big


def test_a_stranger_is_let_in_with_the_token(browser: Browser, site: Site) -> None:
    page = browser.new_page()
    page.goto(site.url)
    expect(page.get_by_role("heading", name="This browser is not logged in.")).to_be_visible()
    check_accessible(page)
    field = page.get_by_label("Or type the token")
    field.fill("wrong")
    field.press("Enter")
    expect(page.get_by_text("This is not the token of this node.")).to_be_visible()
    field.fill(site.token)
    field.press("Enter")
    expect(page.get_by_role("heading", name="Files")).to_be_visible()
    page.reload()
    expect(page.get_by_role("heading", name="Files")).to_be_visible()
    page.close()


def test_a_link_that_was_used_opens_the_page_or_tells_the_way_in(browser: Browser, site: Site) -> None:
    link = site.url + site.call("POST", "/logins").json["path"]
    page, stranger = browser.new_page(), browser.new_page()
    for _ in range(2):
        page.goto(link)
        expect(page.get_by_role("heading", name="Files")).to_be_visible()
    stranger.goto(link)
    expect(stranger.get_by_role("heading", name="This browser is not logged in.")).to_be_visible()
    page.close()
    stranger.close()


def test_a_view_comes_back_with_the_node(open_page: Callable[..., Page]) -> None:
    page = open_page()
    expect(page.get_by_role("heading", name="Nothing is stored yet")).to_be_visible()
    page.context.set_offline(True)
    page.get_by_role("link", name="Removed").click()
    expect(page.get_by_role("heading", name="The node on this computer does not answer.")).to_be_visible()
    check_accessible(page)
    page.context.set_offline(False)
    expect(page.get_by_role("heading", name="Nothing was removed")).to_be_visible()
