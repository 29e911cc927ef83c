"""Wait for a text on the page."""

from __future__ import annotations

from playwright.sync_api import expect

PATIENCE_MS = 120_000


def see(page, text):
    expect(page.get_by_text(text).first).to_be_visible(timeout=PATIENCE_MS)
