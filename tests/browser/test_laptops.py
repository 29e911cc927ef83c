"""The settings of alerts and of the automatic pause, in real Chromium."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

import capsa
from capsa.api.home.settings import read_settings
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.browser.conftest import check_accessible, press
from tests.frontends.http.conftest import Site
from tests.machines import battery, write_supplies
from tests.webhooks import CHECK, TOPIC, answer, webhooks

pytestmark = pytest.mark.big


@pytest.fixture
def site(tmp_path):
    """A laptop with 10 % of battery left."""
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    machine = {"HOME": str(tmp_path), "SYSFS_PATH": str(write_supplies(tmp_path / "sys", BAT0=battery(10)))}
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0", environment=machine) as node:
        yield Site(home, str(node.http))


def test_the_pause_is_shown_overridden_and_changed(site, open_page):
    page = open_page("#/settings/")
    paused = page.get_by_role("main").get_by_text("are paused, because the battery is low")
    for percent, is_paused in (("5", False), ("50", True)):
        expect(paused).to_have_count(int(not is_paused))
        press(page, "Change … Low battery")
        page.keyboard.type(f"{percent}\n")
    paused.wait_for()
    check_accessible(page)
    press(page, "Resume now")
    expect(paused).to_have_count(0)
    press(page, "Do not pause on a metered connection")
    page.get_by_text("continue on a metered connection").wait_for()
    assert (read_settings(site.home).pause_on_metered, read_settings(site.home).pause_on_battery) == (False, 50)


def test_alerts_are_set_tested_and_removed(site, open_page):
    page = open_page("#/settings/")
    with webhooks() as server:
        press(page, "Set … ntfy topic")
        page.keyboard.type(f"{server.url('')}\n")
        expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("does not end with the name of a topic")
        check_accessible(page)
        page.get_by_label("URL", exact=True).fill(server.url(TOPIC))
        press(page, "Save", "Send a test to the ntfy topic")
        page.get_by_text("127.0.0.1 has accepted the test.").wait_for()
        assert server.bodies(TOPIC) == ["Ann: This is a test. Alerts of capsa will arrive here."]
        server.answer = answer(200, b"OK (not found)")
        press(page, "Set … Healthcheck URL")
        page.keyboard.type(f"{server.url(CHECK)}\n")
        press(page, "Send a test to the Healthcheck URL")
        page.get_by_role("main").get_by_text("the server has no such check").wait_for()
    check_accessible(page)
    shown = page.content() + site.local("GET", "/settings").body.decode() + site.call("GET", "/status").body.decode()
    assert TOPIC not in shown and CHECK not in shown
    press(page, "Remove Healthcheck URL")
    expect(page.get_by_role("main").get_by_text("no such check")).to_have_count(0)
    assert (read_settings(site.home).ntfy_url, read_settings(site.home).healthcheck_url) == (server.url(TOPIC), "")
