"""The sentence at the top is never green while files are on their way, names a failing backup, and is calm at night."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from capsa.frontends.cli.demo.processes import run_well
from tests.browser.conftest import check_accessible
from tests.browser.partners import partner, site

__all__ = ["partner", "site"]
pytestmark = pytest.mark.big
_DROP = """async () => {
  const { queue } = await import("/upload_queue.js");
  queue.add([{ key: "new.txt", file: new File(["new"], "new.txt") }]);
  return document.querySelector(".health").dataset.safety;
}"""


def test_the_sentence_follows_uploads_backups_and_the_partner(site, partner, open_page, tmp_path):
    site.file("PUT", "old.txt", b"old")
    page = open_page()
    health = page.locator(".health")
    expect(health).to_have_text("Your file is safe at Ben's.", timeout=60_000)
    assert page.evaluate(_DROP) == "working"  # before the node has heard of it
    expect(health).to_have_text("Your 2 files are safe at Ben's.", timeout=60_000)

    run_well(site.home, "drill")
    expect(health).to_contain_text("A trial recovery passed on", timeout=60_000)

    (site.home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{tmp_path / "Pictures"}"\n')
    expect(health).to_have_attribute("data-safety", "risk", timeout=60_000)
    expect(health).to_contain_text("Pictures")
    check_accessible(page)
    (site.home / "capsa.toml").write_text("")

    partner.close()
    expect(health).to_contain_text("Ben's computer has been off since", timeout=60_000)
    site.file("PUT", "late.txt", b"late", "?wait=false")
    expect(health).to_contain_text("One new file waits for it.", timeout=60_000)
    expect(health).to_have_attribute("data-safety", "working")


def test_the_banner_names_a_warning_and_asks_before_its_button_ends_it(site, open_page):
    (record := site.home / "drill.json").write_text("<b>damaged")
    page = open_page()
    health, dialog = page.locator(".health"), page.get_by_role("dialog")
    expect(health).to_contain_text("record of drills cannot be read", timeout=60_000)
    expect(health).not_to_contain_text("capsa acknowledge")
    check_accessible(page)
    for answer in ("Cancel", "Acknowledge"):
        health.get_by_role("button", name="Acknowledge").click()
        expect(dialog).to_contain_text("drill.json")
        assert record.exists()
        dialog.get_by_role("button", name=answer).click()
    expect(health).to_have_attribute("data-safety", "empty", timeout=60_000)
    assert not record.exists()
