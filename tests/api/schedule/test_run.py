"""One look at a folder, beside a real node."""

from __future__ import annotations

import socket
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from subprocess import PIPE, Popen

import pytest
from msgspec import json
from msgspec.structs import replace

import capsa
from capsa.api.files.put_run import StoredDetails
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.results import Copies, FailedFile, StoredFile
from capsa.api.schedule.run import run_once
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.listing import find_snapshots
from capsa.core.backup.history import FolderHistory, Run
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.mirror import MirrorLimit
from capsa.core.schedule import RunOrder
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import ChangedError, DiskError, NoSpaceError
from capsa.frontends.cli.demo.processes import NodeProcess, run

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    home = tmp_path_factory.mktemp("keeping") / "ann"
    capsa.create_home(home, name="Ann", copies=0, passphrase="correct horse")
    with NodeProcess.started(home, "--listen", "none", "--http", "off"):
        yield home


def order_for(home: Path, folder: Path, **options: object) -> RunOrder:
    rule = BackupSettings(str(folder), folder.name, exclude=("*.tmp",))
    return RunOrder(str(home), replace(rule, **options), FolderHistory(), 0.0)


async def test_only_what_changed_becomes_a_version_and_what_is_removed_stays(
    home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    photos = tmp_path / "photos"
    photos.mkdir()
    for name in ("sea", "hill", "draft.tmp"):
        (photos / name).write_text(name)
    order = order_for(home, photos)
    assert (await run_once(order)).locked
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    assert (await run_once(order)).files == 2
    (photos / "sea").write_text("higher sea")
    (photos / "hill").unlink()
    assert (await run_once(order)).files == 1
    with capsa.Client(home) as client:
        assert [file.key for file in client.ls()] == ["photos/hill", "photos/sea"]
        assert len(client.history("photos/sea")) == 2


@pytest.mark.full
async def test_a_run_ends_with_a_snapshot_if_anything_changed_and_the_view_follows(
    home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    (music := tmp_path / "music").mkdir()
    for number in range(8):
        (music / f"{number}").write_text(f"{number}")
    order = replace(order_for(home, music, mirror=MirrorLimit()), snapshot=True)
    first = await run_once(order)
    assert (first.files, first.snapshot, first.changed) == (8, True, False)
    order = replace(order, history=first.after(order.history, 1.0))
    assert await run_once(order) == Run(8, size=8)  # nothing to show
    (music / "1").rename(music / "one")
    assert (await run_once(replace(order, snapshot=False))).changed
    moved = await run_once(replace(order, history=replace(order.history, changed=True)))
    assert (moved.snapshot, moved.changed) == (True, False)  # the last snapshot shows the new view
    for number in range(2, 8):
        (music / f"{number}").unlink()
    refused = await run_once(order)
    assert "6 of 8 files are no longer in" in refused.kept_back
    order = replace(order, snapshot=False, history=refused.after(order.history, 2.0))
    assert (await run_once(order)).kept_back == refused.kept_back
    with capsa.Client(home) as client:
        assert [file.key for file in client.ls("music/")] == [f"music/{name}" for name in (0, 2, 3, 4, 5, 6, 7, "one")]


async def test_rules_forget_snapshots_of_that_folder_alone(
    home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    async with connect_home(home, unlock=unlock_with(None)) as connection:
        for name in ("notes", "plans"):
            (tmp_path / name).mkdir()
            (tmp_path / name / "file").write_text(name)
            assert (await run_once(order_for(home, tmp_path / name))).files == 1
            for snapshot in ("", "", f"{name} named", ""):
                await make_snapshot(connection, name, snapshot)
        order = replace(order_for(home, tmp_path / "notes"), snapshot=True, forget=KeepRules(last=2))
        assert (await run_once(order)).snapshot
        found = await find_snapshots(connection)
        left = [f"{one.prefix}: {one.name}" for one in found if one.prefix in ("notes", "plans")]
    assert sorted(left) == [
        *("notes: ", "notes: ", "notes: notes named"),
        *("plans: ", "plans: ", "plans: ", "plans: plans named"),
    ]


async def test_a_disk_that_is_not_mounted_is_no_empty_folder(home: Path, tmp_path: Path) -> None:
    stick = tmp_path / "stick"
    order = order_for(home, stick)
    assert "stick cannot be read" in (await run_once(order)).problem
    stick.mkdir()
    assert "mounted" in (await run_once(replace(order, history=FolderHistory(1.0, 2.0, 3)))).advice.text


async def test_a_full_disk_is_a_problem_and_one_bad_file_is_none(
    home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    outcomes = [StoredDetails("a", "", 0, 0, 0, False, Copies(1, 1)), FailedFile("b", DiskError("It cannot be read."))]

    async def put(*_: object, **__: object) -> AsyncIterator[StoredFile | FailedFile]:
        for outcome in outcomes:
            yield outcome

    monkeypatch.setattr("capsa.api.backup.stages.upload.put_sources", put)
    order = order_for(home, tmp_path)
    assert await run_once(order) == Run(files=1, failed=1, failure="It cannot be read", changed=True, size=0)
    outcomes[1] = FailedFile("b", DiskError("caf\udce9 cannot be read."))
    assert json.decode(json.encode(await run_once(order)))["failure"] == "caf\\xe9 cannot be read"
    outcomes[1] = FailedFile("b", ChangedError("It changes."))
    assert await run_once(order) == Run(files=1, failed=1, failure="It changes", changed=True, size=0)
    outcomes.append(FailedFile("c", NoSpaceError("The disk is full.")))
    assert (await run_once(order)).problem == "The disk is full"


async def test_a_file_where_a_folder_was_removes_nothing(
    home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    films = tmp_path / "films"
    (films / "2019").mkdir(parents=True)
    for name in ("2019/sea", "hill"):
        (films / name).write_text(name)
    assert (await run_once(order_for(home, films))).files == 2
    (films / "2019" / "sea").unlink()
    (films / "2019").rmdir()
    (films / "2019").write_text("a file now")
    done = await run_once(order_for(home, films))
    assert (done.files, done.failed) == (1, 1)
    assert "films/2019 cannot be stored" in done.failure
    with capsa.Client(home) as client:
        assert [file.key for file in client.ls("films/")] == ["films/2019/sea", "films/hill"]


def test_a_run_ends_with_its_node_whatever_it_waits_for(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    command = [sys.executable, "-P", "-m", "capsa.api.schedule.run"]
    with socket.socket(socket.AF_UNIX) as silent, Popen(command, stdin=PIPE, stdout=PIPE) as process:
        silent.bind(str(home / "control.sock"))
        silent.listen()
        assert process.stdin is not None
        process.stdin.write(json.encode(order_for(home, tmp_path)) + b"\n")
        process.stdin.flush()
        waiting, _ = silent.accept()
        out, _ = process.communicate()  # which closes its stdin, as the end of a node does
        waiting.close()
    assert (process.returncode, out) == (1, b"")


@pytest.mark.full
async def test_files_of_another_device_are_not_mixed_with_unasked(tmp_path: Path) -> None:
    ann, laptop, letters = tmp_path / "ann", tmp_path / "laptop", tmp_path / "letters"
    letters.mkdir()
    (letters / "one").write_text("Dear Ben")
    phrase = capsa.create_home(ann, name="Ann", copies=0).phrase
    with NodeProcess.started(ann, "--listen", "tcp://127.0.0.1:0", "--http", "off"):
        assert (await run_once(order_for(ann, letters))).files == 1
        capsa.recover(phrase, run(ann, "card").last["card"], laptop)
        with NodeProcess.started(laptop, "--listen", "none", "--http", "off"):
            order = order_for(laptop, letters)
            assert "another device" in (await run_once(order)).problem
            assert (await run_once(replace(order, settings=replace(order.settings, named=True)))).files == 1
