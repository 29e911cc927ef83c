"""A released computer beside one that stores its schedule in the network, and as the one that is lost."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import partial
from pathlib import PureWindowsPath

import pytest

from capsa.core.backup.records import VERSION, FolderRecord, SettingsRecord
from capsa.platform.machine.paths import exchanged_path
from tests.homes import stop_all
from tests.releases.capsas import COMMITS, FIRST, TODAY, install, released, until
from tests.releases.networks import Network, make_file


@pytest.mark.big
@pytest.mark.parametrize("release", COMMITS)
def test_a_released_computer_bears_the_record_and_its_own_folders_are_offered(tmp_path, release):
    old, network = released(release), Network(tmp_path)
    for name in ("letters", "photos"):
        (tmp_path / name).mkdir()
        make_file(tmp_path / name / "one", 1, 1000)
    try:
        network.capsas |= {"ann": old, "desktop": TODAY}
        (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
        network.up("ann")
        network.join("ben", old, host="ann")
        card = network.ask("ben", "card")["card"]
        network.ask("desktop", "recover", card, "--phrase-file", tmp_path / "phrase", "--name", "desktop")
        watched = f"[[keep]]\nfolder = '{tmp_path / 'letters'}'\nwatch = true\n"  # so that it writes checkpoints
        (tmp_path / "desktop" / "capsa.toml").write_text(watched)
        network.up("desktop")
        until(partial(network.has, "ann", "letters/one"), "the desktop's backup")
        network.ask("ann", "get", "-r", ".", "-o", tmp_path / "all")
        if release == FIRST:  # it has no snapshots, and lists their files
            return
        assert [path.name for path in (tmp_path / "all").iterdir()] == ["letters"]
        network.ask("ann", "verify")
        network.ask("ann", "rm", "-r", ".")
        network.ask("ann", "put", "-r", tmp_path / "photos", "--snapshot")
        network.ask("ann", "snapshots")
        network.stop("ann")
        until(lambda: not TODAY.run(tmp_path / "desktop", "recover", "--replaces", "Ann").code, "Ann to be silent")
        offered = [(one["key"], one["state"]) for one in network.ask("desktop", "resume")["folders"]]
        assert offered == [("letters", "here"), ("photos", "paused")]
        network.ask("desktop", "resume", "photos", "--restore", "--folder", tmp_path / "pictures")
        assert (tmp_path / "pictures" / "one").read_bytes() == (tmp_path / "photos" / "one").read_bytes()
    finally:
        stop_all(list(network.nodes.values()))


@pytest.mark.full
def test_capsa_0_3_0_reads_a_schedule_of_windows(tmp_path):
    install("0.3.0", tmp_path)
    [source] = tmp_path.glob("**/capsa/core/backups.py")
    script = (
        "import sys; from capsa.core.backups import SettingsRecord;"
        "print(*(one.folder for one in SettingsRecord.parse(sys.stdin.buffer.read()).folders))"
    )

    def parse(paths):
        folders = tuple(FolderRecord(path, f"key{number}") for number, path in enumerate(paths))
        record = SettingsRecord(VERSION, bytes(32), 1, folders).encode()
        environment = {**os.environ, "PYTHONPATH": str(source.parents[2])}
        command = [sys.executable, "-c", script]
        return subprocess.run(command, input=record, env=environment, capture_output=True, check=False)

    typed = ["D:\\Photos", "E:\\", "\\\\nas\\share\\Photos", "~\\OneDrive\\Documents"]
    assert b"FormatError" in parse(typed).stderr
    read = parse([exchanged_path(PureWindowsPath(path)) for path in typed])
    assert read.stdout.split() == [b"/D:/Photos", b"/E:/", b"//nas/share/Photos", b"~/OneDrive/Documents"]
