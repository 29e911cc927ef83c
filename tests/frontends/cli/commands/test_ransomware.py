"""Ransomware with the open keys, and the way back, with real processes."""

from __future__ import annotations

import asyncio
import os
import shutil

import pytest

import capsa
from capsa.node.copies.audit import Auditor
from tests.frontends.cli.commands.moments import this_second
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

NAMES = ["thesis", *(f"note {number}" for number in range(24))]


def fill(folder):
    folder.mkdir(exist_ok=True)
    for name in NAMES:
        (folder / name).write_bytes(os.urandom(1_500_000 if name == "thesis" else 100))
    return read(folder)


def read(folder):
    return {path.name: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.safety
@pytest.mark.steady
def test_recover_and_bin_restore_undo_a_ransomware_attack_that_also_emptied_the_bin(tmp_path):
    ann, ben, new, docs = (tmp_path / name for name in ("ann", "ben", "new", "docs"))
    words = run_well(ann, "init", "--name", "Ann", "--copies", "1").last["phrase"]
    nodes = [start(ann)]
    try:
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        (ben / "capsa.toml").write_text("bin_days = 45\n")
        nodes.append(start(ben))
        until_alive(ann, 2)
        days = {}
        for day in ("monday", "tuesday"):
            days[day] = fill(docs)
            run_well(ann, "put", "-r", str(docs), "--new-version")
            run_well(ann, "snapshot", "docs", "--name", f"on {day}")
        run_well(ann, "acknowledge")
        status = run_well(ann, "status").last
        assert (status["bin_days"], status["shortest_bin_days"], status["files"]["safety"]) == (30, 45, "safe")
        before, good = run_well(ann, "snapshots").documents, this_second()

        fill(docs)
        run_well(ann, "put", "-r", str(docs), "--new-version", "--snapshot")
        until(lambda: "25 of 25 files were removed" in run_well(ann, "status").last["files"]["sentence"])
        run_well(ann, "rm", "-r", ".", "--from-snapshots")
        run_well(ann, "forget", "on monday", "on tuesday")
        usage = run_well(ann, "du").last
        assert usage["removed"] > 4_500_000 and usage["removed_until"] > good.isoformat() and usage["bin_days"] == 45
        run_well(ann, "bin", "empty", "--yes")
        run_well(ann, "put", str(docs / "note 0"), "--as", "ransom")
        nodes[0].kill()
        shutil.rmtree(ann)
        with capsa.Client(ben) as client:
            assert client.empty_trash(preview=True).members == ("Ann",)

        (tmp_path / "words").write_text(words if isinstance(words, str) else " ".join(words))
        card = run_well(ben, "card").last["card"]
        run_well(new, "recover", card, "--phrase-file", str(tmp_path / "words"), "--name", "new", "--replaces", "Ann")
        assert run(new, "bin", "restore", "--at", "3 days ago").code == 3
        assert run(new, "bin", "restore", "--at", good.isoformat(), "--holder", "nobody").code == 3
        *restored, added = run_well(new, "bin", "restore", "--at", good.isoformat()).documents
        assert (len(restored), added) == (2 * len(NAMES) + 2, {"added": 1})
        assert run_well(new, "bin", "restore", "--at", good.isoformat(), "--holder", "Ben").documents == [added]

        with capsa.Client(new) as client:
            assert list(client.restore_at(good, "docs")) == []
            assert [one.number for one in client.history("docs/thesis")] == [2, 1]
            assert client.read("docs/thesis", version=1) == days["monday"]["thesis"]
        after = [one for one in run_well(new, "snapshots").documents if one["name"]]
        for field in ("name", "time", "files", "device"):
            assert [one[field] for one in after] == [one[field] for one in before]
        for day, words in (("monday", ["--at", "on monday"]), ("tuesday", ["--at", "on tuesday"]), ("tuesday", [])):
            run_well(new, "get", "-r", "docs", *words, "-o", str(out := tmp_path / f"{day} {len(words)}"))
            assert read(out) == days[day]
    finally:
        stop_all(nodes)


@pytest.mark.gate
def test_a_mass_removal_is_a_risk_until_it_is_undone_or_was_acknowledged(alone, tmp_path):
    def is_reported():
        return "files were removed or changed" in " ".join(alone("status")[1][0]["reasons"])

    (tmp_path / "docs").mkdir()
    for content in ("old", "new"):
        for name in NAMES:
            (tmp_path / "docs" / name).write_text(f"{content} {name}")
        alone("put", "-r", str(tmp_path / "docs"), "--new-version")
    assert is_reported()
    assert (alone("acknowledge", "dogs")[0], alone("acknowledge", "docs")) == (3, (0, [{"left": 0}]))
    assert not is_reported()
    alone("rm", "-r", "docs")
    assert is_reported()
    with capsa.Client(alone.home) as client:
        assert len(list(client.restore_removed("docs"))) == len(NAMES)
        assert client.read("docs/thesis", version=1) == b"old thesis"
        assert client.read("docs/thesis") == b"new thesis"
    assert not is_reported()
    alone("rm", "-r", "docs")
    with capsa.Client(alone.home) as client:
        assert client.acknowledge() == 0
    assert not is_reported()


@pytest.mark.gate
def test_a_mass_removal_is_reported_while_the_node_is_still_starting(alone, tmp_path, monkeypatch):
    catch_up = Auditor.catch_up

    async def catch_up_during_the_start(auditor):
        await auditor.follow_rule()
        auditor._rule = None
        return (await asyncio.gather(auditor.follow_rule(), catch_up(auditor)))[1]

    fill(tmp_path / "docs")
    alone("put", "-r", str(tmp_path / "docs"))
    alone("rm", "-r", "docs")
    monkeypatch.setattr(Auditor, "catch_up", catch_up_during_the_start)
    assert "files were removed or changed" in " ".join(alone("status")[1][0]["reasons"])


class Locked:
    """A computer whose keys have a passphrase, with a folder of 25 files that are about to be encrypted."""

    def __init__(self, root):
        self.home, self.docs, self.file = root / "ann", root / "docs", root / "passphrase"
        self.file.write_text("correct horse battery staple")
        self.file.chmod(0o600)
        self.with_keys("init", "--copies", "1")
        fill(self.docs)

    def with_keys(self, *words):
        assert (outcome := run(self.home, *words, "--passphrase-file", str(self.file))).code in (0, 4), outcome

    def reasons(self):
        return " ".join(run(self.home, "status").last["reasons"])


@pytest.mark.full
def test_a_mass_change_that_a_backup_noticed_is_reported_with_locked_keys_until_it_is_acknowledged(tmp_path):
    ann = Locked(tmp_path)
    (tmp_path / "usb").mkdir()
    (other := tmp_path / "other").mkdir()
    for number in range(30):  # so that less than half of all files change
        (other / str(number)).write_text(str(number))
    ann.with_keys("backup", str(other), "--to", str(tmp_path / "usb"))
    ann.with_keys("backup", str(ann.docs))
    assert "removed or changed" not in ann.reasons()
    fill(ann.docs)
    for words in (["backup", str(ann.docs)], ["backup", str(ann.docs)], ["acknowledge", "other"]):
        ann.with_keys(*words)
        files = run(ann.home, "status").last["files"]
        assert files["safety"] == "risk" and "docs found that 25 of 25 files were removed" in files["sentence"]
    ann.with_keys("acknowledge", "docs")
    fill(ann.docs)
    ann.with_keys("backup", str(ann.docs), "--acknowledge")
    assert "removed or changed" not in ann.reasons()


@pytest.mark.gate
def test_a_mass_change_in_less_than_half_of_a_folder_pins_a_snapshot_but_raises_no_alert(tmp_path):
    ann = Locked(tmp_path)
    for number in range(30):
        (ann.docs / f"unchanged {number}").write_text(str(number))
    ann.with_keys("backup", str(ann.docs))
    fill(ann.docs)
    ann.with_keys("backup", str(ann.docs))
    assert "before a large change" in str(run(ann.home, "snapshots", "--passphrase-file", str(ann.file)))
    assert "removed or changed" not in ann.reasons()


@pytest.mark.gate
def test_a_mass_change_is_found_with_the_unattended_keys(tmp_path):
    ann = Locked(tmp_path)
    ann.with_keys("put", "-r", str(ann.docs))
    ann.with_keys("rm", "-r", "docs")
    assert "removed or changed" not in ann.reasons()
    ann.with_keys("unlock", "--unattended")
    assert "25 of 25 files were removed or changed" in ann.reasons()


@pytest.mark.gate
def test_a_command_that_counts_the_files_does_not_hide_a_mass_change(alone, tmp_path):
    fill(tmp_path / "docs")
    alone("put", "-r", str(tmp_path / "docs"))
    alone("rm", "-r", "docs")
    alone("repair")
    assert "25 of 25 files were removed or changed" in " ".join(alone("status")[1][0]["reasons"])


@pytest.mark.parametrize(
    "words", [["--at", "today", "a", "b"], ["--at", "today", "--as", "a"], ["a", "--holder", "Ben"], ["--at", "soon"]]
)
def test_options_that_make_no_sense_with_a_time(alone, words):
    assert alone("bin", "restore", *words)[0] == 2
