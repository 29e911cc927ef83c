"""Two people with disks become friends, and then she goes on alone: real processes, a passphrase, and passing days."""

from __future__ import annotations

import json
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, Outcome, child_environment, command
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.people import people
from tests.later import VARIABLE, set_ahead
from tests.releases.capsas import Capsa

__all__ = ["people"]
_MEMORY = Path("/dev/shm")
pytestmark = [pytest.mark.full, pytest.mark.skipif(not _MEMORY.is_dir(), reason="needs a second file system")]
DAY = 86400


class LaterCapsa(Capsa):
    """Today's capsa in processes of its own, whose clocks are all ahead by the same time."""

    def run(self, home, *words, stdin="", passphrase=""):
        done = subprocess.run(
            command(home, *map(str, words), module="tests.later"),
            input=stdin,
            text=True,
            capture_output=True,
            check=False,
            env=child_environment({**self.environment, "CAPSA_PASSPHRASE": passphrase}),
        )
        return Outcome(done.returncode, [json.loads(line) for line in done.stdout.splitlines()], done.stderr, 0.0)

    def up(self, home, *options, listen="tcp://127.0.0.1:0"):
        words = ("--listen", listen, "--capacity", "1GB", *options)
        return NodeProcess.started(home, *words, environment=self.environment, module="tests.later")


@pytest.fixture
def disks():
    with tempfile.TemporaryDirectory(dir=_MEMORY) as folder:
        yield lambda: Path(tempfile.mkdtemp(dir=folder))


@pytest.mark.parametrize("local_copy", ["yes", "no"])
def test_she_joins_him_loses_everything_gets_it_back_and_goes_on_alone(people, disks, tmp_path, local_copy):
    set_ahead(clock := tmp_path / "clock", 0)
    capsa = LaterCapsa("later", {VARIABLE: str(clock)})
    ann, ben = (people(name, capsa=capsa, passphrase=f"a long passphrase of {name}").init() for name in ("Ann", "Ben"))
    ann.usb, ben.usb = disks(), disks()
    for day in range(3):
        set_ahead(clock, day * DAY)
        for person in (ann, ben):
            person.back_up("--to", person.usb, "--local-copy", local_copy, code=Exit.DONE)
    ann.check_is_green()

    ann.up().join(ben.up())
    ben("copies", "1")
    for person in (ann, ben):
        person.wait_for_copies()
        person.check_is_green()

    ann.lose_computer()
    shutil.rmtree(ann.usb)
    ann.recover_from(ben, "--replaces", "Ann")
    ann.check_backups()

    [lost_disk] = ann("status").last["targets_left_behind"]
    ann("target", "remove", lost_disk["id"])
    ann.usb = disks()
    ann.back_up("--to", ann.usb, "--local-copy", local_copy)
    ann.check_backups_on(ann.usb)

    ben.stop()
    set_ahead(clock, 60 * DAY)
    ann.back_up(code=Exit.FEWER_COPIES)
    assert "capsa leave --alone" in ann("status").last["files"]["advice"]
    # Her new computer may hold copies for him, which it cannot hand over.
    ann("leave", "--alone", "--yes", "--now")
    ann.back_up(code=Exit.DONE)
    ann.check_is_green()
    ann.check_backups()
    ann.check_backups_on(ann.usb)
