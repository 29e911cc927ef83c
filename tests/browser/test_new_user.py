"""What a person sees first in the web UI: the choices, the disks, the recovery kit, an invite, and a phone's layout."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from capsa.api.home.folder import NOT_SHOWN, WORDS_FILE
from capsa.api.keystore.kit import were_words_shown
from capsa.core.members.cards import parse_invite
from tests.browser.conftest import DESKTOP, PHONE, check_accessible, press
from tests.browser.landscapes import landscape
from tests.browser.waiting import see
from tests.frontends.http.websites import website

pytestmark = pytest.mark.big
CONFIRM = "I have the words on paper"
DISKS = [
    {"path": "/media/ann/FAMILY-USB", "size": 64 * 10**9, "free": 41 * 10**9, "read_only": False},
    {"path": "/media/ann/PROTECTED", "size": 8 * 10**9, "free": 0, "read_only": True},
    {"path": "/mnt/nas", "size": None, "free": None, "read_only": False},
]


@pytest.fixture
def first_page(tmp_path, browser):
    with website(tmp_path / "new", HOME=str(tmp_path)) as site, browser.new_context(viewport=DESKTOP) as context:
        page = context.new_page()
        page.goto(site.link)
        yield page


def check_visible_without_scrolling(page, elements, count):
    expect(elements).to_have_count(count)
    for viewport in (PHONE, DESKTOP):
        page.set_viewport_size(viewport)
        for element in elements.all():
            expect(element).to_be_in_viewport(ratio=1)


def plug_in_disks(page):
    page.route("**/local/disks", lambda route: route.fulfill(json={"offered": DISKS}))


def test_all_first_choices_are_on_the_screen_and_in_plain_words(first_page):
    check_visible_without_scrolling(first_page, first_page.locator(".way"), 5)
    expect(first_page.get_by_role("main")).not_to_contain_text(re.compile("bucket|a share|the first"))
    check_accessible(first_page)


def test_the_recovery_words_come_first_and_count_only_when_confirmed(site, open_page):
    (site.home / WORDS_FILE).write_bytes(NOT_SHOWN)
    page = open_page("#/welcome/")
    press(page, "Show and print")
    kit = page.frame_locator("iframe")
    check_visible_without_scrolling(page, kit.locator(".words td"), 24)
    check_visible_without_scrolling(page, page.get_by_role("button", name=CONFIRM), 1)
    expect(kit.get_by_text("capsa recover --from DISK")).to_be_visible()
    expect(page.get_by_role("heading", name="your recovery kit")).to_have_count(2)
    check_accessible(page)
    press(page, "Print", "Not now", "Show and print")
    expect(page.get_by_role("button", name=CONFIRM)).to_be_enabled()
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_be_hidden()
    assert were_words_shown(site.home) is False

    press(page, "Show and print", CONFIRM)
    see(page, "Now choose Test recovery")
    assert were_words_shown(site.home)


def test_a_kit_that_failed_to_load_cannot_be_confirmed(open_page):
    page = open_page("#/welcome/")
    page.route("**/kit?*", lambda route: route.fulfill(status=503, json={"title": "The node is busy."}))
    press(page, "Show and print")
    see(page, "The recovery kit could not be loaded.")
    expect(page.get_by_role("button", name=CONFIRM)).to_be_disabled()


def test_an_invite_needs_an_answer_about_the_router_and_its_message_says_how_to_get_capsa(open_page):
    page = open_page("#/network/", permissions=["clipboard-read", "clipboard-write"])
    expect(page.get_by_role("heading", name="Ann's household")).to_be_visible()
    expect(page.get_by_role("region", name="People")).to_contain_text("online")
    press(page, "Invite a person", "Make the invite")
    page.get_by_label("No, or do not change my router").check()
    press(page, "Make the invite", "Copy as a message")
    see(page, "This invite contains no address")
    see(page, "Copied.")
    message = page.evaluate("navigator.clipboard.readText()")
    assert "I will send you the program" in message
    assert parse_invite(message) == parse_invite(page.get_by_label("Or copy only the invite").input_value())

    press(page, "Close")
    page.get_by_role("link", name="First steps").click()
    press(page, "Make an invite")
    expect(page.get_by_role("main")).to_contain_text("This invite contains no address")
    check_accessible(page)


def test_only_writable_disks_are_offered_for_backups_with_their_sizes(open_page):
    page = open_page("#/backups/")
    plug_in_disks(page)
    press(page, "Add a disk or cloud storage …")
    expect(page.locator(".place .disk")).to_have_text(["FAMILY-USB 41.0 GB free of 64.0 GB", "nas size unknown"])
    see(page, "Read-only disks cannot be used: PROTECTED.")
    page.get_by_role("button", name="FAMILY-USB").click()
    expect(page.get_by_label("Folder or address")).to_have_value("/media/ann/FAMILY-USB")
    check_accessible(page)


def test_a_read_only_disk_is_offered_for_a_recovery(first_page):
    plug_in_disks(first_page)
    first_page.get_by_role("button", name="I lost my computer").click()
    first_page.get_by_label("On a disk, or in cloud storage").check()
    expect(first_page.get_by_role("button", name="PROTECTED")).to_be_visible()


def test_a_phone_has_five_tabs_and_shows_photos_in_its_upper_half(tmp_path, open_page):
    (tmp_path / "Pictures").mkdir()
    for number in range(6):
        (tmp_path / "Pictures" / f"IMG_{number}.jpg").write_bytes(landscape(number))
    page = open_page("#/backups/", viewport=PHONE, has_touch=True)
    press(page, "Back up Pictures")
    see(page, "Last stored")
    for name in ("Files", "Pictures"):
        page.get_by_role("link", name=name, exact=True).first.click()
    # While the backup is being counted, the banner can be two lines taller.
    expect(page.locator(".health")).to_contain_text("Only on this computer: your 6 files.")
    for part in (".notes p", ".tiles img:visible"):
        page.locator(part).first.wait_for()
    check_accessible(page)
    assert page.locator(".tiles .space").bounding_box()["y"] < PHONE["height"] / 2

    expect(page.locator(".rail nav > :visible")).to_have_text(["Files", "Shared", "Backups", "Network", "More"])
    press(page, "More")
    expect(page.get_by_role("dialog").get_by_role("link")).to_have_text(["Removed", "Settings", "First steps"])
    check_accessible(page)
    page.get_by_role("dialog").get_by_role("link", name="Settings").click()
    expect(page.get_by_role("heading", name="Settings", exact=True)).to_be_visible()
    expect(page.get_by_role("dialog")).to_be_hidden()
