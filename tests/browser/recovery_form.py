"""Fill in the web UI's form for a recovery."""

from __future__ import annotations

from typing import Final

from playwright.sync_api import Browser, Page

CARD: Final = "The contact card, or an invite"
WORDS: Final = "Your 24 recovery words"


def choose(page: Page, name: str, kind: str, content: bytes) -> None:
    with page.expect_file_chooser() as chooser:
        page.get_by_role("button", name="Choose a file or a photo").click()
    chooser.value.set_files({"name": name, "mimeType": kind, "buffer": content})


def photo_of(browser: Browser, kit_page: str, style: str, more: str = "") -> bytes:
    """Return a photo of a printed kit that is aimed at its code."""
    with browser.new_context(viewport={"width": 900, "height": 1100}, device_scale_factor=2) as context:
        sheet = context.new_page()
        sheet.set_content(kit_page + more)
        box = sheet.locator("svg").bounding_box()
        body = sheet.locator("body").bounding_box()
        x, y = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
        aimed = f"transform-origin: {x - body['x']}px {y}px; translate: {450 - x}px {550 - y}px" if style else ""
        sheet.add_style_tag(content=f"html {{ background: #321 }} body {{ background: #fed; {style}; {aimed} }}")
        return sheet.screenshot(type="jpeg", quality=60)
