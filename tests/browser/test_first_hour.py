"""No green status without the recovery words, copies that can be lowered, and no offer of more during a recovery."""

from __future__ import annotations

from contextlib import ExitStack

import pytest
from playwright.sync_api import expect

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.browser.conftest import check_accessible, log_in, press
from tests.browser.recovery_form import CARD, WORDS
from tests.frontends.http.conftest import Site
from tests.frontends.http.websites import website

pytestmark = pytest.mark.big
PATIENCE_MS = 60_000
_LISTENING = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0")


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def start(stack, home):
    return Site(home, str(stack.enter_context(NodeProcess.started(home, *_LISTENING)).http))


def new_page(stack, browser):
    page = stack.enter_context(browser.new_context()).new_page()
    page.set_default_timeout(PATIENCE_MS)
    return page


def test_who_joins_in_the_browser_sees_green_after_lowering_the_copies_and_seeing_the_words(tmp_path, browser, stack):
    capsa.create_home(tmp_path / "ann", name="Ann")
    ann, page = start(stack, tmp_path / "ann"), new_page(stack, browser)
    page.goto(stack.enter_context(website(tmp_path / "ben")).link)
    page.get_by_role("button", name="I was invited").click()
    page.get_by_label("The invite").fill(ann.call("POST", "/invites", {}).json["invite"])
    page.get_by_label("Your name").fill("Ben")
    press(page, "Join")
    page.get_by_text("Ann is online.").wait_for()
    page.get_by_label("A photo").set_input_files({"name": "us.jpg", "mimeType": "image/jpeg", "buffer": b"us"})
    health = page.locator(".health")
    expect(health).to_contain_text("lacks copies until 2 more computers join", timeout=PATIENCE_MS)

    page.get_by_role("link", name="Settings", exact=True).click()
    page.get_by_role("button", name="Copies of your files").click()
    page.get_by_label("Other computers").fill("1")
    page.keyboard.press("Enter")
    expect(health).to_contain_text("Print the words, or write them down.", timeout=PATIENCE_MS)
    expect(health).to_contain_text("Your recovery words are not saved yet")
    expect(health.locator(".message")).to_have_count(1, timeout=PATIENCE_MS)
    expect(health).not_to_contain_text("safe")
    expect(health.get_by_role("link", name="Save the recovery words")).to_have_attribute("href", "#/welcome/")
    expect(health).to_have_attribute("data-safety", "working")
    check_accessible(page)

    health.get_by_role("link", name="Save the recovery words").click()
    press(page, "Test recovery")
    for field in page.get_by_role("dialog").get_by_role("textbox").all():
        field.fill("wrong")
    with page.expect_response("**/kit/try"):
        page.keyboard.press("Enter")
    assert page.evaluate("import('/api.js').then((api) => api.call('GET', '/health'))")["safety"] == "working"
    page.keyboard.press("Escape")
    press(page, "Show and print")
    page.frame_locator("iframe").locator(".words").wait_for()
    press(page, "I have the words on paper")
    expect(health).to_have_text("Your file is safe at Ann's.", timeout=PATIENCE_MS)
    expect(health).to_have_attribute("data-safety", "safe")


def test_neither_household_is_offered_to_copy_to_the_lost_computer(tmp_path, browser, stack):
    capsa.create_home(tmp_path / "ben", name="Ben", copies=1)
    ben = start(stack, tmp_path / "ben")
    words = capsa.join(ben.call("POST", "/invites", {}).json["invite"], tmp_path / "lost", name="Ann").phrase
    with ExitStack() as until_lost:
        assert start(until_lost, tmp_path / "lost").file("PUT", "note.txt", b"note").status == 201
    with capsa.Client(ben.home) as client:
        card = client.card()

    page = new_page(stack, browser)
    page.goto(stack.enter_context(website(tmp_path / "new")).link)
    page.get_by_role("button", name="I lost my computer").click()
    for label, text in {WORDS: words, CARD: card, "A name for this computer": "new laptop"}.items():
        page.get_by_label(label).fill(text)
    press(page, "Find my files")
    page.get_by_role("button", name="This one replaces it").wait_for()
    for one in (page, log_in(new_page(stack, browser), ben)):
        with one.expect_response("**/settings/copies") as asked:
            one.evaluate("dispatchEvent(new Event('capsa:changed'))")
        assert asked.value.json() == {"copies": 1, "holders": 2, "suggested": 1, "reachable": 1}
        expect(one.locator("#suggestion")).to_be_empty()

    press(page, "This one replaces it …: Ann", "Replace it")
    page.get_by_text("This computer replaces").wait_for()
    capsa.join(ben.call("POST", "/invites", {}).json["invite"], tmp_path / "cleo", name="Cleo")
    start(stack, tmp_path / "cleo")
    page.get_by_role("link", name="Files", exact=True).first.click()
    expect(page.locator("#suggestion")).to_contain_text("2 other computers can keep your files", timeout=PATIENCE_MS)
