"""Folders that are stored whenever they change: by `put --watch`, and by a node that `capsa.toml` tells to."""

from __future__ import annotations

import json
import signal
import subprocess
import time
from pathlib import Path

import pytest

import capsa
from capsa.api.backup.jobs.status import KeptRecords, announce_watch, request_run, write_records, write_troubles
from capsa.core.backup.history import FolderHistory
from capsa.core.health.alarms import Problem, ProblemHistory
from capsa.frontends.cli import main
from capsa.frontends.cli.demo.processes import NodeProcess, command
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import until

pytestmark = pytest.mark.full


@pytest.fixture
def home(tmp_path: Path) -> Path:
    home = tmp_path / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    return home


@pytest.fixture
def photos(tmp_path: Path) -> Path:
    photos = tmp_path / "photos"
    photos.mkdir()
    (photos / "sea").write_text("the sea")
    return photos


def keys(home: Path) -> list[str]:
    return [line["key"] for line in run_well(home, "ls").documents]


def test_a_watched_folder_is_stored_until_ctrl_c(home: Path, photos: Path) -> None:
    with (
        NodeProcess.started(home, "--listen", "none", "--http", "off"),
        subprocess.Popen(command(home, "put", "--watch", str(photos)), stdout=subprocess.PIPE) as watching,
    ):
        until(lambda: keys(home) == ["photos/sea"])
        (photos / "hill").write_text("a hill")
        (photos / "sea").unlink()
        until(lambda: keys(home) == ["photos/hill", "photos/sea"])
        assert run_well(home, "status").last["watched"] == [{"folder": str(photos), "slower": None, "problem": None}]
        photos.rename(photos.with_name("away"))
        until(lambda: run_well(home, "status").last["watched"][0]["problem"])
        told = run_well(home, "status").last
        assert told["health"] != "ok"
        assert f"{photos} is not being stored: {photos} cannot be read" in told["reasons"][-1]
        photos.with_name("away").rename(photos)
        until(lambda: not run_well(home, "status").last["watched"][0]["problem"])
        watching.send_signal(signal.SIGINT)
        out, _ = watching.communicate()
    assert watching.returncode == 0
    assert out.count(b"photos/sea") == 1


def test_a_watched_folder_waits_while_the_keys_are_locked(tmp_path: Path, photos: Path) -> None:
    home, secret, said = tmp_path / "ann", tmp_path / "secret", tmp_path / "said"
    capsa.create_home(home, name="Ann", copies=0, passphrase="correct horse")
    secret.write_text("correct horse")
    secret.chmod(0o600)
    given = ("--passphrase-file", str(secret))
    with NodeProcess.started(home, "--listen", "none", "--http", "off"), said.open("wb") as log:
        run_well(home, "unlock", *given)
        with subprocess.Popen(command(home, "put", "--watch", str(photos)), stdout=log, stderr=log) as watching:
            until(lambda: "photos/sea" in said.read_text())
            run_well(home, "lock")
            (photos / "hill").write_text("a hill")
            until(lambda: "locked" in said.read_text())
            watching.send_signal(signal.SIGINT)
        assert [line["key"] for line in run_well(home, "ls", *given).documents] == ["photos/sea"]


def test_a_running_node_keeps_the_folders_that_its_settings_name(home: Path, photos: Path) -> None:
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{photos}"\nwatch = true\n')
    request_run(home, "photos")  # so that the first run does not wait for quiet, which lengthens the pause after it
    with NodeProcess.started(home, "--listen", "none", "--http", "off"):
        until(lambda: run_well(home, "status").last["kept"][0]["last"])  # else the first run might find the next file
        assert keys(home) == ["photos/sea"]
        (photos / "hill").write_text("a hill")
        until(lambda: keys(home) == ["photos/hill", "photos/sea"])
        [kept] = run_well(home, "status").last["kept"]
        assert (kept["key"], kept["problem"], kept["failed"]) == ("photos", None, 0)
        assert kept["last"] < kept["due"]


def test_an_owner_is_told_of_a_folder_that_was_not_stored_for_long(home: Path, tmp_path: Path) -> None:
    told = tmp_path / "told"
    (home / "capsa.toml").write_text(
        f'on_problem = ["sh", "-c", "cat > {told}.new; mv {told}.new {told}"]\n[[keep]]\nfolder = "{tmp_path}/stick"\n'
    )
    now = time.time()
    history = FolderHistory(1.0, now - 9 * 86400, 7, problem="the stick is not there", folder=f"{tmp_path}/stick")
    write_records(home, KeptRecords({"stick": history}))
    write_troubles(home, {Problem.BACKUP: ProblemHistory(now - 8 * 86400, "Overdue.", now, ran_s=1e5)})
    with NodeProcess.started(home, "--listen", "none", "--http", "off"):
        until(told.exists)
    assert "stick not backed up since" in json.loads(told.read_text())["message"]


def test_status_says_why_changes_are_stored_slower(
    home: Path, photos: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{photos}"\nwatch = true\n')
    write_records(home, KeptRecords(slower={"photos": "one reason"}))
    with announce_watch(home, ["/caf\udce9"]) as note:
        with announce_watch(home, ["/ended"]):
            note("/caf\udce9", "another reason")
        told = run_well(home, "status").last
        assert main(["--home", str(home), "status"]) == 0
        text = " ".join(capsys.readouterr().out.split())
        with capsa.Client(home) as client:
            status = client.status()
    assert told["kept"][0]["slower"] == status.kept[0].slower == "one reason"
    assert told["watched"] == [{"folder": "/caf\\xe9", "slower": "another reason", "problem": None}]
    assert status.watched[0].slower == "another reason"
    assert "not at once: one reason" in text
    assert "not at once: another reason" in text
