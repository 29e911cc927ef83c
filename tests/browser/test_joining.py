"""Somebody with backups and a passphrase joins a friend, in real Chromium."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import DESKTOP, check_accessible, log_in, press
from tests.frontends.cli.commands.people import people
from tests.frontends.http.conftest import Site
from tests.releases.capsas import TODAY_IN_PROCESSES

__all__ = ["people"]
pytestmark = pytest.mark.big

PASSPHRASE = "a long and secret sentence"


def drop_status_requests(route):
    """Let the page get no answer about the outcome, as while the node restarts."""
    if route.request.method == "GET":
        route.abort()
    else:
        route.continue_()


def test_owner_with_a_passphrase_is_refused_with_a_spent_invite_and_joins_with_a_new_one(people, browser, tmp_path):
    ben = people("Ben", capsa=TODAY_IN_PROCESSES).init("--copies", "1").up()
    ann = people("Ann", capsa=TODAY_IN_PROCESSES).init("--copies", "3")
    ann.back_up("--to", ann.usb)
    spent, network = ben.invite(), ann.network
    people("Cleo", capsa=TODAY_IN_PROCESSES)("join", "--name", "Cleo", stdin=spent)
    site = Site(ann.home, ann.up().node.http)
    site.local("PUT", "/settings/passphrase", {"new": PASSPHRASE})

    def see(text, picture):
        expect(page.get_by_role("dialog").last).to_contain_text(text)
        page.screenshot(path=tmp_path / f"{picture}.png")

    def give(invite):
        page.get_by_label("Your friend's invite").fill(invite)
        press(page, "Continue")

    with browser.new_context(viewport=DESKTOP) as context:
        page = log_in(context.new_page(), site, "#/network/")
        expect(page.get_by_text("Only you so far")).to_be_visible()
        page.screenshot(path=tmp_path / "0-alone.png")
        press(page, "Join a friend")
        give(ann.invite())
        see("You have joined this network already", "1-invite")
        give(spent)
        see("You keep your 24 words", "2-consent")
        site.call("POST", "/lock")
        press(page, "Join with my backups")
        see("Your files are locked", "3-passphrase")
        page.get_by_label("Passphrase").fill(PASSPHRASE)
        page.route("**/local/join", drop_status_requests)
        with page.expect_event("requestfailed", lambda request: request.url.endswith("/local/join")):
            press(page, "Unlock")
        see("The node stops", "4-joining")
        page.unroute("**/local/join")
        see("was used before", "5-refused")
        check_accessible(page)
        page.emulate_media(color_scheme="light")
        assert ann.network == network
        press(page, "Done", "Join a friend")

        give(ben.invite())
        press(page, "Join with my backups")
        see("Keep copies on 1 other computer instead?", "6-copies")
        expect(page.locator(".homes")).to_contain_text("Ben")
        page.reload()
        press(page, "Keep them on 1 other computer")
        see("usb was updated.", "7-joined")
        check_accessible(page)
        page.emulate_media(color_scheme="light")
        press(page, "Show the new recovery kit")
        expect(page.frame_locator("iframe").locator("body")).to_contain_text("Ben")
        see("Your recovery kit", "8-kit")
        press(page, "I have the words on paper")
        expect(page.get_by_role("dialog")).to_have_count(1)
        press(page, "Done")
        expect(page.get_by_role("button", name="Join a friend")).to_be_hidden()
        ann.wait_for_copies()
        page.screenshot(path=tmp_path / "9-together.png")

    assert (ann.network, ann("copies").last["copies"]) == (ben.network, 1)
