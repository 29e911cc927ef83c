"""Kinds of targets that a release does not know, beside that release's real code."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from msgspec.structs import replace

from capsa.frontends.cli.exits import Exit
from tests.core.targets.samples import BUCKET, RECORD, USB
from tests.frontends.cli.inprocess import run
from tests.releases.capsas import released

pytestmark = pytest.mark.full
PLACES = ("sftp://ann@127.0.0.1/backups", "rclone:drive:backups")


def test_the_release_reads_the_other_targets_of_a_record():
    record = replace(RECORD, targets=(USB, *(replace(USB, location=place) for place in PLACES), BUCKET))
    script = (
        "import sys; from capsa.core.targets.record import TargetsRecord;"
        "sys.stdout.buffer.write(TargetsRecord.parse(sys.stdin.buffer.read()).encode())"
    )
    environment = {**os.environ, **released("0.4.0").environment}
    assert (
        subprocess.check_output([sys.executable, "-c", script], input=record.encode(), env=environment)
        == RECORD.encode()
    )


def test_a_running_node_of_the_release_is_never_given_a_location_that_it_takes_for_a_folder(tmp_path, monkeypatch):
    old, home = released("0.4.0"), tmp_path / "ann"
    monkeypatch.chdir(tmp_path)
    old.ask(home, "init", "--no-passphrase")
    (note := tmp_path / "note").write_text("text")
    with old.up(home, "--http", "off"):
        for place in PLACES:
            (tmp_path / place).mkdir(parents=True)
            for command in (("target", "add"), ("target", "import"), ("backup", str(note), "--to")):
                outcome = run(home, *command, place)
                assert outcome.code == Exit.REFUSED and "capsa restart" in str(outcome)
            assert not list((tmp_path / place).iterdir())
