"""A phone in the house, which opens the page by a code."""

from __future__ import annotations

import hashlib
import ssl
from pathlib import Path

import pytest
from playwright.sync_api import Playwright, expect

from tests.browser.conftest import PHONE, check_accessible
from tests.browser.houses import ask, browser_on, running
from tests.walks.lan import lan

pytestmark = pytest.mark.big


def test_a_phone_stores_its_photos(tmp_path: Path, playwright: Playwright) -> None:
    """By the command first, then by the button of the page."""
    with lan(tmp_path) as street:
        ann, phone = street.machine("ann", {}), street.machine("phone", {})
        ask(ann, "init", "--name", "Ann", "--copies", "0", "--no-passphrase")
        with (
            browser_on(ann, playwright) as page,
            browser_on(phone, playwright, ignore_https_errors=True, viewport=PHONE) as small,
        ):
            with running(ann, "web", "--lan") as told:
                assert told["url"].startswith("https://192.168.1.2:4749/")
                assert _fingerprint(ann.folder / "home").startswith(told["fingerprint"])
                small.goto(told["url"])
                small.get_by_role("button", name="More", exact=True).click()
                small.get_by_role("link", name="First steps").click()
                small.get_by_label("A photo").set_input_files(
                    {"name": "sea.jpg", "mimeType": "image/jpeg", "buffer": b"sea"}
                )
                expect(small.get_by_text("sea.jpg is stored on")).to_be_visible()
                browser = small.context.browser
                assert browser is not None
                other = browser.new_page(ignore_https_errors=True)
                other.goto(told["url"])
                expect(other.get_by_text("This browser is not logged in.")).to_be_visible()
                other.close()
            with running(ann, "web", "--no-open") as told:
                page.goto(told["url"])
                page.get_by_role("link", name="First steps").click()
                page.get_by_role("button", name="Connect a phone").click()
                expect(page.get_by_role("img", name="The address of this page")).to_be_visible()
                check_accessible(page)
                small.goto("https://192.168.1.2:4749/")
                expect(small.get_by_role("heading", name="Files")).to_be_visible()  # it stayed logged in
                page.get_by_role("button", name="End phone access").click()
                expect(page.get_by_text("Phones no longer have access.")).to_be_visible()


def _fingerprint(home: Path) -> str:
    pem = (home / "http.certificate").read_text().partition("-----BEGIN PRIVATE")[0]
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).digest().hex(":").upper()
