"""Release 0.4.0 knows nothing of parity. It uses a target that has some, and what it leaves stale harms no data."""

from __future__ import annotations

import os
import random
import subprocess
import sys
import time

import pytest

from capsa.api.runtime import SystemClock
from tests.frontends.cli.commands.target_owner import DAY, Ann, files_of, objects_of
from tests.releases.capsas import released
from tests.releases.homes import tree
from tests.stores.targets.read_errors import invert

pytestmark = pytest.mark.full
RELEASE = "0.4.0"
_AT_A_TIME = """
import sys
from capsa.api.runtime import SystemClock
from capsa.__main__ import main
now = float(sys.argv.pop(1))
SystemClock.now = lambda self: now
sys.exit(main())
"""


class Owner(Ann):
    """Ann has a second computer, which runs the release. Both clocks stand still until a test sets `now`."""

    def __init__(self, folder, monkeypatch):
        super().__init__(folder)
        self.now = time.time() + 60
        monkeypatch.setattr(SystemClock, "now", lambda clock: self.now)
        monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "disks" in path.parts)

    def old(self, *words):
        command = [sys.executable, "-c", _AT_A_TIME, self.now, "--home", self.folder / "old", *words]
        environment = {**os.environ, **released(RELEASE).environment}
        done = subprocess.run(
            list(map(str, command)), env=environment, input="", capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def go_back_to_release(self):
        """Let the release replace the computer, so that it writes to the same folders of the target."""
        keys = ("--phrase-file", self.folder / "words", "--no-passphrase")
        self.old("recover", "--from", self.usb, *keys, "--replaces", "Ann", "--name", "Old")

    def make(self, name, size):
        (self.docs / name).write_bytes(random.Random(name).randbytes(size))

    def names(self, folder):
        return {path.name for path in self.usb.glob(f"**/{folder}/*")}

    def check_recovery(self, out, *options):
        """Recover and restore with today's code; return how many sectors that has corrected."""
        self.recover(self.usb, *options)
        self("restore", "docs", "-o", self.folder / out)
        assert tree(self.folder / out / "docs") == tree(self.docs)
        return self("target", "list").last["corrected_sectors"]


@pytest.fixture
def ann(tmp_path, monkeypatch):
    return Owner(tmp_path, monkeypatch)


def test_the_release_reads_updates_checks_and_collects_a_target_with_parity(ann):
    ann.make("large", 6_000_000)
    ann.backup("--to", ann.usb)
    parity = {path: data for path, data in files_of(ann.usb).items() if path.parent.name in ("parity", "spare-states")}
    ann.go_back_to_release()
    ann.old("restore", "docs", "-o", ann.folder / "by release")
    assert tree(ann.folder / "by release" / "docs") == tree(ann.docs)
    (ann.docs / "large").unlink()
    ann.old("rm", "docs/large")
    ann.make("new", 300_000)
    ann.now += DAY
    ann.old("backup", ann.docs, "--adopt", "--keep-last", 1, "--acknowledge")
    ann.old("target", "sync", "--check")
    for days in (2, 2, 32, 2):
        ann.now += days * DAY
        ann.old("backup", ann.docs, "--keep-last", 1)
    assert parity.items() <= files_of(ann.usb).items()
    assert ann.names("parity") - ann.names("segments"), "the release has deleted objects"
    assert ann.names("segments") - ann.names("parity") and ann.names("spare-states") - ann.names("states")

    assert ann.check_recovery("stale", "--replaces", "Old") == 0
    ann("target", "sync", "--check")
    ann.now += 2 * DAY
    ann("target", "sync")
    assert (ann.names("parity"), ann.names("spare-states")) == (ann.names("segments"), ann.names("states"))
    assert ann("target", "list").last["corrected_sectors"] == 0
    for path in objects_of(ann.usb):
        invert(path)
    assert ann.check_recovery("damaged") > 0


def test_stale_parity_does_not_revert_what_the_release_has_written_under_the_same_name(ann):
    ann.backup("--to", ann.usb)
    before = files_of(ann.usb)
    ann.make("undone", 300_000)
    ann.backup()
    for path in files_of(ann.usb).keys() - before.keys():  # the disk loses that update, but keeps its parity
        if path.parent.name in ("states", "segments"):
            path.unlink()
    ann.go_back_to_release()
    (ann.docs / "undone").unlink()
    ann.make("new", 300_000)
    ann.old("backup", ann.docs, "--adopt")
    state, spare = (max(ann.usb.glob(f"*/*/{folder}/*")) for folder in ("states", "spare-states"))
    written = {path: path.read_bytes() for path in (state, *objects_of(ann.usb))}
    assert state.name == spare.name and written[state] != spare.read_bytes()

    assert ann.check_recovery("out", "--replaces", "Old") == 0
    assert ann("target", "sync", "--check").last["update"]["corrected_sectors"] == 0
    assert written.items() <= files_of(ann.usb).items() and spare.read_bytes() == written[state]
