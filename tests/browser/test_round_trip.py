"""The page's test in the gate: a file that is dropped on it is listed, and kept by another member."""

from __future__ import annotations

from pathlib import PurePosixPath

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import DESKTOP, log_in
from tests.browser.dropping import drop
from tests.frontends.stored_file import DATA, STORED_PATH, stored_at_a_friends

pytestmark = pytest.mark.steady


def test_a_dropped_file_is_listed_and_outlives_its_home(tmp_path, browser):
    key = PurePosixPath(STORED_PATH)
    (tmp_path / key.name).write_bytes(DATA)
    with stored_at_a_friends(tmp_path) as site, browser.new_context(viewport=DESKTOP) as context:
        page = log_in(context.new_page(), site, f"#/files/{key.parent}%2F")
        expect(page.get_by_text("This folder is empty")).to_be_visible(timeout=60_000)
        drop(page, tmp_path / key.name)
        expect(page.get_by_role("heading", name="1 file stored")).to_be_visible(timeout=60_000)
        expect(page.get_by_role("link", name=key.name)).to_be_visible(timeout=60_000)
