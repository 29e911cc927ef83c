"""Systems are compared by the same work, and one that fails has a row that says so."""

from __future__ import annotations

import os
import shutil
import socket
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from benchmarks import ground
from benchmarks.peers import garage, kubo, syncthing
from benchmarks.peers.comparison import compare
from benchmarks.peers.deadline import deadline
from benchmarks.peers.peer import Facts, NotOfferedError, Peer
from benchmarks.peers.table import Row, document, markdown
from benchmarks.peers.tahoe import TAHOE
from benchmarks.peers.tools import Package, Program, from_conda_forge
from benchmarks.peers.workload import Measured, Workload
from benchmarks.processes import Cpu, FailedError, Finished

FACTS = Facts("Box", 4, False, "yes", "as it comes")


def measured(size: int, seconds: float, cpu: float, files: int = 1) -> Measured:
    return Measured(size, files, seconds, seconds / 2, Cpu(cpu / 2, cpu / 2))


def test_the_table_has_medians_of_what_was_measured() -> None:
    runs = [
        {"put": measured(10**9, seconds, 3.0), "middle": measured(10**6, 0.5, 1.0)} for seconds in (4.0, 100.0, 5.0)
    ]
    table, settings = markdown([Row(FACTS, [*runs], version="1.2")]).split("\n\n")
    heading, _, row = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
    assert row[:4] == ["Box 1.2", "4", "no", "yes"]
    assert row[heading.index("put, MB/s")] == "200"
    assert row[heading.index("CPU-s/GB")] == "3.0"
    assert row[heading.index("get, MB/s")] == "–"
    assert row[heading.index("1 MiB of it, s")] == "0.250"
    assert settings == "- Box: as it comes."


def test_a_row_says_why_a_system_failed() -> None:
    table = markdown([Row(FACTS, [{"put": measured(1, 1.0, 1.0)}], "It said a|b.", "1.2")])
    assert table.splitlines()[2] == r"| Box 1.2 | 4 | no | yes | It said a\|b. |"


def test_the_document_has_every_run() -> None:
    told = document(Row(FACTS, [{"put small": measured(10**6, seconds, 2.0, files=100)} for seconds in (1.0, 2.0)]))
    assert (told["name"], told["copies"], told["failed"]) == ("Box", 4, None)
    step = told["measured"]["put small"]
    assert (step["seconds"], step["files_per_second"], step["cpu_seconds_per_gb"]) == ([1.0, 2.0], 75.0, 2000.0)


def test_a_kubo_node_meets_nobody_by_itself() -> None:
    settings = {
        "Identity": {"PeerID": "Qm"},
        "Addresses": {"API": "/ip4/127.0.0.1/tcp/5001", "Swarm": ["/ip4/0.0.0.0/tcp/4001"]},
        "Bootstrap": ["/dnsaddr/bootstrap.example/p2p/Qm"],
        "Discovery": {"MDNS": {"Enabled": True}},
        "Swarm": {"RelayClient": {}, "ConnMgr": {}},
    }
    changed = kubo.configuration(settings)
    assert changed["Bootstrap"] == []
    assert changed["Discovery"] == {"MDNS": {"Enabled": False}}
    assert changed["Addresses"]["Swarm"] == ["/ip4/127.0.0.1/tcp/0"]
    assert changed["Routing"] == {"Type": "none"}
    assert changed["Plugins"]["Plugins"]["telemetry"]["Disabled"]
    assert changed["Identity"] == settings["Identity"]


def test_a_syncthing_device_stays_on_loopback() -> None:
    devices = [syncthing.Device(Path("/a&b"), "A", 1, 2), syncthing.Device(Path("/c"), "C", 3, 4)]
    holder, fetcher = (ElementTree.fromstring(syncthing.configuration(one, devices, "51")) for one in devices)
    assert [one.text for one in holder.iter("address")] == ["tcp://127.0.0.1:1", "tcp://127.0.0.1:3", "127.0.0.1:2"]
    assert holder.findtext("options/listenAddress") == "tcp://127.0.0.1:1"
    for name in ("globalAnnounce", "localAnnounce", "relays", "nat", "crashReporting"):
        assert holder.findtext(f"options/{name}Enabled") == "false"
    assert [one.findtext("folder/paused") for one in (holder, fetcher)] == ["false", "true"]


def test_a_garage_node_stays_on_loopback() -> None:
    settings = tomllib.loads(garage.configuration(Path("/node"), "00", 1, 2, 3))
    assert settings["rpc_bind_addr"] == settings["rpc_public_addr"] == "127.0.0.1:1"
    assert [settings[api]["api_bind_addr"] for api in ("s3_api", "admin")] == ["127.0.0.1:2", "127.0.0.1:3"]


def test_a_url_is_signed_as_in_the_s3_manual() -> None:
    key = ("AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY")
    url = garage.presigned("GET", "examplebucket.s3.amazonaws.com", "/test.txt", key, time.gmtime(1369353600))
    assert url.endswith("=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404")


def test_tahoe_does_not_start_beside_a_real_network(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "if_nameindex", lambda: [(1, "lo"), (2, "eth0")])
    with pytest.raises(FailedError, match="unshare --net"), TAHOE.run(Program(tmp_path / "tahoe", "1"), tmp_path):
        pass


def install_box(says: str, folder: Path) -> None:
    (folder / "bin").mkdir(parents=True)
    (folder / "bin" / "box").write_text(f"#!/bin/sh\necho {says}\n")
    (folder / "bin" / "box").chmod(0o755)


@pytest.mark.steady
def test_a_program_comes_from_tools_or_path_or_is_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    package = Package("box", "1.2", "box", install_box)
    assert package.obtain(tmp_path / "tools").version == "1.2"
    install_box("box 30GB v3.4.5 go1.26", tmp_path)
    assert package.obtain(tmp_path / "tools").version == "1.2"
    assert package.obtain(tmp_path / "empty") == Program(tmp_path / "bin" / "box", "3.4.5")


@pytest.mark.steady
def test_a_version_is_never_guessed(tmp_path: Path) -> None:
    install_box("git:23647ad", tmp_path)
    package = Package("box", "1.2", "box", install_box)
    assert package.obtain(tmp_path).version == "(version unknown)"
    (tmp_path / "conda-meta").mkdir()
    (tmp_path / "conda-meta" / "box-2.0-h0.json").write_text('{"version": "2.0"}')
    assert package.obtain(tmp_path).version == "2.0"


@pytest.mark.steady
def test_a_row_says_why_a_program_is_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    peer = replace(box("missing"), obtain=Package("box", "1.2", "box", from_conda_forge).obtain)
    row, *_ = compare([peer], 0, Workload(tmp_path, tmp_path), tmp_path, tmp_path)
    assert row.failed.startswith("box is not on PATH, and cannot be installed: micromamba cannot be started")


def test_a_deadline_ends_what_waits_for_ever() -> None:
    reading, writing = os.pipe()
    try:
        with pytest.raises(FailedError, match="The answer took longer"), deadline("The answer", 0.01):
            os.read(reading, 1)
    finally:
        os.close(reading)
        os.close(writing)


class Box:
    """A system that copies files into a folder, and spoils what it gives back, if it is told to."""

    cpu = Cpu()

    def __init__(self, folder: Path, spoil: Callable[[Path], object]) -> None:
        self._folder = folder
        self._spoil = spoil

    def put(self, source: Path) -> Finished:
        for path in ground.files_of(source):
            shutil.copy(path, self._folder)
        return self._done([path.name for path in ground.files_of(source)])

    def get(self, put: Finished, target: Path) -> Finished:
        for name in put.lines[0]["names"]:
            got = target / name if target.is_dir() else target
            shutil.copy(self._folder / name, got)
            self._spoil(got)
        return self._done([])

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        raise NotOfferedError

    def _done(self, names: list[str]) -> Finished:
        return Finished([{"seconds": 1.0, "names": names}], 1.0, Cpu(1.0), 0)


def box(name: str, spoil: Callable[[Path], object] = lambda path: None, *, starts: bool = True) -> Peer:
    @contextmanager
    def run(program: Program, folder: Path) -> Iterator[Box]:
        if not starts:
            raise FailedError("It has no key.")
        yield Box(folder, spoil)

    return Peer(Facts(name, 1, False, "no", "none"), lambda folder: Program(folder, "1"), run)


def shorten(path: Path) -> None:
    os.truncate(path, path.stat().st_size - 1)


@pytest.mark.full
def test_who_fails_does_not_keep_the_others_from_their_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "sync", lambda: None)  # whatever else the machine writes would be waited for
    workload = Workload(tmp_path / "large", tmp_path / "small")
    ground.make_file(workload.large, 100_000)
    ground.make_files(workload.small, 3, 10)
    peers = [box("locked", starts=False), box("lossy", shorten), box("good")]
    locked, lossy, good, copies, sent = compare(peers, 2, workload, tmp_path, tmp_path / "tools")
    assert (locked.failed, locked.runs) == ("It has no key.", [])
    assert "did not come back whole" in lossy.failed
    assert lossy.runs == []
    assert good.failed == ""
    assert [sorted(run) for run in good.runs] == [["get", "get small", "put", "put small"]] * 2
    assert good.median("put small", "files_per_second") == 3
    assert [list(run) for run in (*copies.runs, *sent.runs)] == [["put"], ["put"], ["get"], ["get"]]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["large", "small"]
