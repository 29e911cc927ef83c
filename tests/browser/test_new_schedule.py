"""Adding a schedule for a folder that already has snapshots, in real Chromium."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from capsa.api.backup.jobs.editing import read_schedules
from capsa.core.snapshots.rules import KEEP_EVERYTHING
from capsa.frontends.cli.demo.processes import run_well
from tests.api.household import fill
from tests.browser.conftest import check_accessible, press

pytestmark = pytest.mark.big


def test_the_owner_is_asked_before_snapshots_are_forgotten(site, open_page, tmp_path):
    for name in "abc":
        run_well(site.home, "backup", str(fill(tmp_path / "Documents", name)))
    page = open_page("#/backups")
    press(page, "Back up Documents")
    expect(page.get_by_text("of the 3 snapshots that Documents has now")).to_be_visible()
    check_accessible(page)
    assert not read_schedules(site.home)
    page.get_by_label("Keep all snapshots instead").check()
    press(page, "Back it up")
    expect(page.get_by_text("Deleted files stay in the backup permanently.")).to_be_visible()
    assert [rule.forget for rule in read_schedules(site.home)] == [KEEP_EVERYTHING]
