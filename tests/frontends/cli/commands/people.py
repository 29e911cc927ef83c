"""People who each have a computer, a folder and a disk, for the tests of changing networks."""

from __future__ import annotations

import random
import shutil

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.backing import read, write
from tests.homes import stop_all
from tests.releases.capsas import TODAY, until


class Person:
    """Runs commands in one data directory, and remembers what each backup of the folder `docs` contained."""

    def __init__(self, folder, name, capsa=TODAY, passphrase=""):
        self.folder, self.name, self.capsa, self.passphrase = folder / name, name, capsa, passphrase
        self.home, self.docs, self.words = self.folder / "home", self.folder / "docs", self.folder / "words"
        self.usb = self.new_disk("usb")
        self.node = None
        self.backups = {}
        """The files of each backup, by the id of its snapshot."""

    def __call__(self, *words, code=0, stdin=""):
        outcome = self.capsa.run(self.home, *words, stdin=stdin, passphrase=self.passphrase)
        assert code in (outcome.code, None), outcome
        return outcome

    def refused(self, *words, code=7, stdin=""):
        """Run a command that must fail without changing the network; return its message and its hint."""
        before = self.network
        error = self(*words, code=code, stdin=stdin).last["error"]
        assert self.network == before
        return f"{error['message']} {error['hint']}"

    @property
    def network(self):
        return DataDirectory.open(self.home).network

    def new_disk(self, name):
        (self.folder / "disks" / name).mkdir(parents=True)
        return self.folder / "disks" / name

    def init(self, *options):
        self.words.write_text(self("init", "--name", self.name, *options).last["phrase"])
        return self

    def join_as_new_member(self, host):
        self.words.write_text(self("join", "--name", self.name, stdin=host.invite()).last["phrase"])
        return self

    def invite(self):
        return self("invite").last["invite"]

    def join(self, host):
        return self("join", "--yes", stdin=host.invite())

    def up(self, *options):
        self.node = self.capsa.up(self.home, *options)
        until(lambda: self("peers").last["nodes"], f"the node of {self.name} to know its address")
        return self

    def stop(self):
        stop_all([self.node] if self.node else [])
        self.node = None

    def back_up(self, *options, code=None):
        """Add a file, change one, and back up the folder. Without `code`, copies may still be missing afterwards."""
        day = len(self.backups) + 1
        film = random.Random(f"{self.name} {day}").randbytes(150_000).hex()
        write(self.docs, {"note": f"day {day}", f"films/{day}": film})
        outcome = self("backup", self.docs, *options, code=code)
        assert outcome.code in (Exit.DONE, Exit.FEWER_COPIES), outcome
        [snapshot] = [document["snapshot"] for document in outcome.documents if "snapshot" in document]
        self.backups[snapshot["id"]] = read(self.docs)
        return snapshot["id"]

    def wait_for_copies(self):
        self("wait", "--timeout", "100s")

    def unplug(self, disk):
        """Take a disk away, and return the function that plugs it in again."""
        away = disk.rename(disk.with_name(f"{disk.name} in the drawer"))
        disk.mkdir()
        return lambda: (disk.rmdir(), away.rename(disk))

    def lose_computer(self):
        self.stop()
        shutil.rmtree(self.home)

    def recover(self, *words, code=0, stdin=""):
        return self("recover", *words, "--phrase-file", self.words, code=code, stdin=stdin)

    def recover_from(self, friend, *words):
        return self.recover("-", *words, stdin=friend("card").last["card"])

    def check_backups(self, snapshots=None):
        """Check that exactly these snapshots exist (by default, all that were made), and that each restores whole."""
        snapshots = list(self.backups) if snapshots is None else snapshots
        assert {line["id"] for line in self("snapshots").documents} == set(snapshots)
        for snapshot in snapshots:
            shutil.rmtree(out := self.folder / "out", ignore_errors=True)
            self("restore", "docs", "--at", snapshot, "-o", out)
            assert read(out / "docs") == self.backups[snapshot]

    def check_backups_on(self, disk):
        """Check that a new computer could restore all backups from a disk alone."""
        kept = self.home.rename(self.folder / "kept")
        self.recover("--from", disk)
        self.check_backups()
        shutil.rmtree(self.home)
        kept.rename(self.home)

    def check_is_green(self):
        files = self("status").last["files"]
        assert files["safety"] == "safe", files


@pytest.fixture
def people(tmp_path, monkeypatch):
    """Return a function that makes a person. The folders under `disks` count as other disks."""
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "disks" in path.parts)
    made = []

    def make(name, **options):
        made.append(Person(tmp_path, name, **options))
        return made[-1]

    yield make
    stop_all([person.node for person in made if person.node])
