"""The targets of releases under today's code, and today's targets and commands beside a release."""

from __future__ import annotations

import json
import random
import shutil
import time

import pytest

from capsa import Client
from capsa.api.runtime import SystemClock
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.inprocess import run, run_well
from tests.releases.capsas import BEFORE_PARITY, PREVIOUS, released, unpack
from tests.releases.homes import (
    DESKTOP,
    FOLDERS,
    LAPTOP,
    MOVED,
    NETBOOK,
    RELEASES_WITH_TARGETS,
    SHARED,
    SOLE,
    TABLET,
    TARGETS,
    tree,
)
from tests.stores.targets.read_errors import invert

RELEASES_WITH_PARITY = [release for release in RELEASES_WITH_TARGETS if release not in BEFORE_PARITY]
RELEASES_WITH_MOVES = [release for release in RELEASES_WITH_PARITY if release != "0.5.0"]
SECTOR_SIZE = 4096
USERS = {SHARED: (LAPTOP, DESKTOP), SOLE: (NETBOOK,)}


class Frozen:
    """Copies of the data directories and targets of a release. The targets are not where their computers saw them."""

    def __init__(self, release, folder):
        unpack((TARGETS / f"{release}.tar.xz").read_bytes(), folder)
        self.folder, wanted = folder, json.loads((TARGETS / f"{release}.json").read_text())
        self.phrases, self.snapshots = wanted["phrases"], wanted["snapshots"]

    def ask(self, computer, *words):
        return run_well(self.folder / computer, *map(str, words))

    def recovery(self, target):
        """Return the words of the command that recovers from a target."""
        (words := self.folder / "words").write_text(self.phrases[target])
        return "recover", "--from", self.folder / target, "--phrase-file", words, "--no-passphrase"

    def check_snapshots(self, reader, writers, ask=None):
        """Assert that a computer restores every snapshot of some computers exactly."""
        for writer in writers:
            for snapshot, files in self.snapshots[writer].items():
                out = self.folder / f"{reader}-{snapshot}"
                (ask or self.ask)(reader, "restore", FOLDERS[writer], "--at", snapshot, "-o", out)
                assert tree(out / FOLDERS[writer]) == files

    def back_up_more(self, computer, target):
        """Restore a computer's folder, add a file, and back the folder up to the target."""
        name = FOLDERS[computer]
        self.ask(computer, "target", "add", self.folder / target)
        self.ask(computer, "restore", name, "-o", self.folder / "work")
        source = self.folder / "work" / name
        (source / "today.bin").write_bytes(random.Random(computer).randbytes(150_000))
        done = self.ask(computer, "backup", source, "--adopt", "--keep-last", "9")
        self.snapshots[computer][done.last["snapshot"]["id"]] = tree(source)


@pytest.fixture(params=RELEASES_WITH_TARGETS)
def release(request):
    return request.param


@pytest.fixture
def frozen(release, tmp_path, monkeypatch):
    targets = {SHARED, SOLE, MOVED}
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: not targets.isdisjoint(path.parts))
    return Frozen(release, tmp_path)


@pytest.mark.parametrize(
    "target", [pytest.param(SOLE, marks=pytest.mark.gate), pytest.param(SHARED, marks=pytest.mark.full)]
)
def test_every_snapshot_is_recovered_from_a_target_of_a_release(frozen, target):
    before = tree(frozen.folder / target)
    frozen.ask("new", *frozen.recovery(target))
    frozen.check_snapshots("new", USERS[target])
    assert tree(frozen.folder / target) == before


@pytest.mark.gate
@pytest.mark.parametrize("release", RELEASES_WITH_PARITY)
def test_the_parity_of_a_release_corrects_two_bad_sectors_in_every_object(frozen):
    for path in (frozen.folder / SOLE).glob("*/*/*/segments/*"):
        invert(path, size=2 * SECTOR_SIZE)

    frozen.ask("new", *frozen.recovery(SOLE))

    frozen.check_snapshots("new", [NETBOOK])
    assert frozen.ask("new", "target", "list").last["corrected_sectors"] > 0


@pytest.mark.gate
@pytest.mark.parametrize("release", RELEASES_WITH_PARITY)
def test_the_spare_states_of_a_release_replace_damaged_states(frozen):
    states = list((frozen.folder / SOLE).glob("*/*/states/*"))
    assert states
    for path in states:
        invert(path)

    frozen.ask("new", *frozen.recovery(SOLE))

    frozen.check_snapshots("new", [NETBOOK])


@pytest.mark.gate
@pytest.mark.parametrize("release", RELEASES_WITH_MOVES)
def test_a_computer_and_a_target_that_changed_networks_in_a_release_restore_every_snapshot(frozen):
    frozen.check_snapshots(TABLET, [TABLET])

    frozen.ask("new", *frozen.recovery(MOVED))

    frozen.check_snapshots("new", [TABLET])


@pytest.mark.full
def test_local_copies_of_a_release_are_restored_without_the_target(frozen):
    for computer in USERS[SHARED]:
        frozen.check_snapshots(computer, [computer])


@pytest.mark.full
@pytest.mark.parametrize("reader", ["today", "release"])
@pytest.mark.parametrize("target", USERS)
def test_backups_continue_on_a_target_of_a_release_and_both_versions_recover_them(frozen, release, target, reader):
    objects = {path: path.read_bytes() for path in (frozen.folder / target).glob("*/*/*/segments/*")}
    for computer in USERS[target]:
        frozen.back_up_more(computer, target)
        [line] = frozen.ask(computer, "target", "list").documents
        assert (line["name"], line["current"]) == (target, True)
    assert objects and {path: path.read_bytes() for path in objects} == objects
    assert len(list((frozen.folder / target).glob("*/*/*/segments"))) == len(USERS[target])

    ask = frozen.ask if reader == "today" else asking(released(release), frozen.folder)
    ask("new", *frozen.recovery(target))
    frozen.check_snapshots("new", USERS[target], ask)


def asking(capsa, folder):
    return lambda computer, *words: capsa.ask(folder / computer, *words)


@pytest.mark.full
@pytest.mark.parametrize("local_copy", ["yes", "no"])
def test_a_release_recovers_from_a_target_that_was_created_today(frozen, release, local_copy):
    for name in (NETBOOK, SOLE):
        shutil.rmtree(frozen.folder / name)
    (disk := frozen.folder / SOLE).mkdir()
    (source := frozen.folder / FOLDERS[NETBOOK]).mkdir()
    frozen.phrases[SOLE] = frozen.ask(NETBOOK, "init", "--copies", "1", "--no-passphrase").last["phrase"]
    frozen.snapshots[NETBOOK] = {}
    for number in range(2):
        (source / f"{number}.bin").write_bytes(random.Random(number).randbytes(150_000))
        done = frozen.ask(NETBOOK, "backup", source, "--to", disk, "--local-copy", local_copy)
        frozen.snapshots[NETBOOK][done.last["snapshot"]["id"]] = tree(source)
    ask = asking(released(release), frozen.folder)
    ask("new", *frozen.recovery(SOLE))
    frozen.check_snapshots("new", [NETBOOK], ask)


@pytest.mark.full
@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize(("computer", "target"), [(LAPTOP, SHARED), (NETBOOK, SOLE)])
def test_todays_commands_work_with_a_running_node_of_a_release(frozen, release, computer, target):
    with released(release).up(frozen.folder / computer, "--http", "off"):
        frozen.back_up_more(computer, target)
        status = frozen.ask(computer, "status").last
        assert status["health"] == "ok", status
        assert f"{FOLDERS[computer]}/today.bin" in {line["key"] for line in frozen.ask(computer, "ls").documents}
        assert frozen.ask(computer, "verify").last["missing"] == 0
        frozen.ask(computer, "target", "sync", "--check")
        assert [line["current"] for line in frozen.ask(computer, "target", "list").documents] == [True]
        frozen.check_snapshots(computer, [computer])
    frozen.ask("new", *frozen.recovery(target))
    frozen.check_snapshots("new", [computer])


@pytest.mark.full
@pytest.mark.parametrize("days", [0, 400])
def test_after_an_upgrade_files_on_an_unplugged_target_are_never_called_lost(frozen, days, monkeypatch):
    monkeypatch.setattr(SystemClock, "now", lambda self: time.time() + days * 86400)
    home = frozen.folder / NETBOOK

    def check_nothing_is_lost():
        status = run(home, "status").last
        assert not status["damaged"], status
        assert [(line["name"], line["present"]) for line in status["targets"]] == [(SOLE, False)]
        with Client(home, passphrase="") as netbook:
            health = netbook.health()
            assert health.safety != "lost" and not health.lost, health
            assert not any(one.damaged for one in netbook.snapshots())

    check_nothing_is_lost()
    restore = ("restore", FOLDERS[NETBOOK], "-o", str(frozen.folder / "out"))
    assert run(home, *restore).code != Exit.DONE
    for command in ("verify", "repair"):
        assert run(home, command).code != Exit.INTEGRITY
        check_nothing_is_lost()

    frozen.ask(NETBOOK, "target", "add", frozen.folder / SOLE)
    frozen.ask(NETBOOK, *restore)
    assert frozen.ask(NETBOOK, "status").last["reasons"] == []
    frozen.check_snapshots(NETBOOK, [NETBOOK])
