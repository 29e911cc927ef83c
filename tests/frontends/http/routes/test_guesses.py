"""The HTTP API does nothing on a guess: of an ambiguous request, of unnamed keep rules, or of invalid settings."""

from __future__ import annotations

import pytest

from capsa.api.backup.jobs.editing import read_schedules
from capsa.core.snapshots.rules import KEEP_EVERYTHING
from tests.api.household import fill
from tests.frontends.cli.inprocess import run, run_well

pytestmark = pytest.mark.steady


def test_a_parameter_with_two_values_is_refused(site):
    assert site.file("PUT", "one/a", b"a").status == 201
    refused = site.call("GET", "/files?prefix=one/&prefix=two/")
    assert refused.status == 400 and b"given twice" in refused.body


def test_a_new_backup_without_a_choice_of_rules_keeps_the_earlier_snapshots(site, tmp_path):
    for name in "ab":
        run_well(site.home, "backup", str(fill(tmp_path / "docs", name)))
    assert site.local("POST", "/local/backups", {"path": str(tmp_path / "docs")}).status == 201
    assert [job.forget for job in read_schedules(site.home)] == [KEEP_EVERYTHING]


def test_a_running_node_keeps_its_last_valid_settings_while_commands_refuse(site):
    before = (settings := site.home / "capsa.toml").read_text()
    settings.write_text(f"bin_dais = 365\n{before}")
    try:
        assert site.file("PUT", "two/b", b"b").status == 201
        assert run(site.home, "rm", "two/b").code == run(site.home, "restart").code == 2
    finally:
        settings.write_text(before)
