"""The warnings that a release has recorded still hold, and that release agrees with what today's capsa records."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from capsa.api.health.warnings import KINDS, check_warnings, find_unreadable_records
from tests.frontends.cli.commands.backing import write
from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, released, until

pytestmark = pytest.mark.full

WRITE_RECORDS = """
import sys
from pathlib import Path
from capsa.api.backup import mass_changes as changes
from capsa.api.drill import record as drills
from capsa.api.health import alerts
from capsa.api.schedule import status
from capsa.api.snapshots import file_warnings, late, restores

root = Path(sys.argv[1])
late._write(root, {late._name_of("docs"): late._Folder(7, "0123abcd")})
restores.note_begun(root, restores.UnfinishedRestore("docs", b"/docs", "0123abcd", True))
file_warnings.note_file_warnings(root, "docs", ["docs/accepted"], [])
file_warnings.acknowledge_file_warnings(root, "docs")
file_warnings.note_file_warnings(root, "docs", ["docs/accepted", "docs/changing"], ["docs/failed"], ["docs/cloud"])
for service in alerts.Service:
    alerts._record(alerts._file_of(root, service), "https://example.invalid/a", "It was not delivered.")
drills.change_drills(root, lambda _: drills.DrillHistory(failed=1.0, problem="1 file is lost"))
changes._replace(root, None, changes.ChangeWatch(), force=True)
changes.note_folder_change(root, changes.FolderChange("docs", 30, 40))
status.write_records(root, status.KeptRecords({"docs": status.FolderHistory(kept=1.0)}))
status.note_backups(root, status.KnownBackups(circumstances="any"))
"""


def test_each_record_that_the_code_of_0_4_writes_is_read(tmp_path):
    subprocess.run([sys.executable, "-c", WRITE_RECORDS, tmp_path], env=released("0.4.0").environment, check=True)
    written = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert sum(len(records.read(tmp_path).records) for kind in KINDS for records in kind.records) == len(written)
    said = " ".join(finding.message for finding in check_warnings(tmp_path))
    expected = ["0123abcd", "restore of docs", "docs/changing", "docs/failed", "docs/cloud", "is lost", "30 of 40"]
    assert [one for one in expected if one in said] == expected and "docs/accepted" not in said


def test_a_running_release_and_a_new_command_share_one_mass_change(tmp_path):
    old, home, docs = released(PREVIOUS), tmp_path / "home", tmp_path / "docs"

    def back_up(capsa, text):
        shutil.rmtree(docs, ignore_errors=True)
        write(docs, {str(number): text for number in range(30)})
        capsa.ask(home, "backup", docs)

    def is_reported(capsa):
        return "removed or changed" in " ".join(capsa.ask(home, "status")["reasons"])

    old.ask(home, "init", "--name", "Ann", "--copies", "0")
    back_up(old, "good")
    back_up(old, "garbled")
    until(lambda: is_reported(old), "the release to notice the mass change")
    node = old.up(home)
    try:
        assert is_reported(TODAY) and is_reported(old)
        TODAY.ask(home, "acknowledge")
        assert not is_reported(TODAY) and not is_reported(old)
        back_up(TODAY, "garbled again")
        assert is_reported(TODAY) and is_reported(old)
        assert not find_unreadable_records(home)
    finally:
        stop_all([node])
