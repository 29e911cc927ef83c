"""A forgotten passphrase in the web UI, in real Chromium."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import phrase_of
from tests.browser.conftest import check_accessible, press

pytestmark = pytest.mark.big


def test_the_words_set_a_new_passphrase_in_the_unlock_dialog_of_this_computer_only(site, open_page, browser):
    words = phrase_of(DataDirectory.open(site.home).keystore().entropy)
    site.file("PUT", "letter.txt", b"Salve")
    site.local("PUT", "/settings/passphrase", {"new": "the old one"})
    site.call("POST", "/lock")
    with browser.new_page() as phone:
        phone.goto(site.url + site.call("POST", "/logins").json["path"])
        press(phone, "I forgot it …")
        expect(phone.get_by_text("only at the computer that runs capsa")).to_be_visible()

    page = open_page()
    press(page, "I forgot it …")
    for label in ("New passphrase", "Repeat the new passphrase"):
        page.get_by_label(label, exact=True).fill("a new one")
    page.get_by_label("Recovery words", exact=True).fill(phrase_of(bytes(32)))
    press(page, "Save")
    expect(page.get_by_text("belong to another owner")).to_be_visible()
    check_accessible(page)
    page.get_by_label("Recovery words", exact=True).fill(words)
    press(page, "Save")
    expect(page.get_by_text("letter.txt").first).to_be_visible()
    expect(page.get_by_role("dialog")).to_have_count(0)
    tried = [site.call("POST", "/unlock", {"passphrase": one}).status for one in ("the old one", "a new one")]
    assert tried == [423, 200]
