"""The web UI names a revoked computer whose catalog is lost, and lets the owner accept that without a terminal."""

from __future__ import annotations

import shutil

import pytest
from playwright.sync_api import expect

import capsa
from capsa.errors import IncompleteError
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.browser.conftest import check_accessible
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big
_LISTEN = "--listen", "tcp://127.0.0.1:0"


@pytest.fixture
def site(tmp_path):
    old, new, ben = tmp_path / "old", tmp_path / "new", tmp_path / "ben"
    phrase = capsa.create_home(old, name="Ann", copies=1).phrase
    (note := tmp_path / "note").write_text("lost")
    with NodeProcess.started(old, *_LISTEN, "--http", "off"):
        run_well(ben, "join", "--no-passphrase", "--name", "Ben", stdin=run_well(old, "invite").last["invite"].encode())
        with NodeProcess.started(ben, *_LISTEN, "--http", "off"):
            run_well(old, "put", str(note))
    shutil.rmtree(ben / "store")
    with NodeProcess.started(ben, *_LISTEN, "--http", "off"):
        with pytest.raises(IncompleteError):
            capsa.recover(phrase, run_well(ben, "card").last["card"], new, name="new", replaces="Ann")
        with NodeProcess.started(new, *_LISTEN, "--http", "127.0.0.1:0") as node:
            yield Site(new, str(node.http))


def test_the_status_is_green_only_after_the_loss_is_accepted(site, open_page):
    site.file("PUT", "new.txt", b"new")
    page = open_page()
    health = page.locator(".health")
    expect(health).to_contain_text("Files from your revoked computer Ann may be missing", timeout=60_000)
    page.get_by_role("link", name="Backups", exact=True).click()
    accept = page.get_by_role("button", name="Accept the loss")
    expect(accept).to_be_visible(timeout=60_000)
    check_accessible(page)
    accept.click()
    expect(page.get_by_role("dialog")).to_contain_text("revoked computer Ann")
    page.get_by_role("dialog").get_by_role("button", name="Acknowledge").click()
    expect(accept).to_be_hidden(timeout=60_000)
    expect(health).to_have_attribute("data-safety", "safe", timeout=60_000)
