"""The first five minutes of two people who are no technicians, each behind a router that lets nothing in."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest
from playwright.sync_api import Page, Playwright, expect

from tests.browser.conftest import check_accessible
from tests.browser.houses import ask, browser_on, running
from tests.walks.lan import lan
from tests.walks.machines import Machine

pytestmark = pytest.mark.big
FIVE_MINUTES: Final = 300_000
PHOTO: Final = bytes(range(256)) * 4000


def test_the_first_photo_is_safe_at_the_others_within_five_minutes(tmp_path: Path, playwright: Playwright) -> None:
    """Rita's computer accepts connections, and passes on theirs; it keeps nothing."""
    with ExitStack() as stack:
        street = stack.enter_context(lan(tmp_path))
        rita = street.machine("rita", {})
        ask(rita, "init", "--name", "Rita", "--copies", "1", "--no-passphrase")
        stack.enter_context(running(rita, "up", "--capacity", "0"))
        ann, ben = (
            _join(stack, playwright, street.machine_behind_router(name, {}), ask(rita, "invite")["invite"], name)
            for name in ("Ann", "Ben")
        )
        expect(ben.get_by_text("Ann and Rita are online.")).to_be_visible(timeout=FIVE_MINUTES)
        expect(ann.get_by_text("Ben and Rita are online.")).to_be_visible(timeout=FIVE_MINUTES)
        ann.get_by_label("A photo").set_input_files({"name": "us.jpg", "mimeType": "image/jpeg", "buffer": PHOTO})
        expect(ann.get_by_text("us.jpg has a copy at Ben's.")).to_be_visible(timeout=FIVE_MINUTES)
        check_accessible(ann)


def _join(stack: ExitStack, playwright: Playwright, machine: Machine, invite: str, name: str) -> Page:
    """Type `capsa web`, then join in the browser."""
    link = stack.enter_context(running(machine, "web", "--no-open"))["url"]
    page = stack.enter_context(browser_on(machine, playwright))
    page.goto(link)
    page.get_by_role("button", name="I was invited").click()
    page.get_by_label("The invite").fill(invite)
    expect(page.get_by_text("Connected to ")).to_be_visible(timeout=FIVE_MINUTES)
    page.get_by_label("Your name").fill(name)
    page.get_by_role("button", name="Join").click()
    expect(page.get_by_role("heading", name=f"Welcome, {name}")).to_be_visible(timeout=FIVE_MINUTES)
    return page
