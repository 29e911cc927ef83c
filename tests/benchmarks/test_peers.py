"""Systems are compared by the same work, and one that fails has a row that says so."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from benchmarks import ground
from benchmarks.peers.comparison import compare
from benchmarks.peers.deadline import deadline
from benchmarks.peers.kubo_node import by_itself
from benchmarks.peers.peer import Facts, NotOfferedError, Peer
from benchmarks.peers.table import Row, document, markdown
from benchmarks.peers.tools import Tools
from benchmarks.peers.workload import Measured, Workload
from benchmarks.processes import Cpu, FailedError, Finished

FACTS = Facts("Box", "1.2", 4, False, "yes", "as it comes")


def measured(size: int, seconds: float, cpu: float, files: int = 1) -> Measured:
    return Measured(size, files, seconds, seconds / 2, Cpu(cpu / 2, cpu / 2))


def test_the_table_has_medians_of_what_was_measured() -> None:
    runs = [
        {"put": measured(10**9, seconds, 3.0), "middle": measured(10**6, 0.5, 1.0)} for seconds in (4.0, 100.0, 5.0)
    ]
    table, settings = markdown([Row(FACTS, [*runs])]).split("\n\n")
    heading, _, row = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
    assert row[:4] == ["Box 1.2", "4", "no", "yes"]
    assert row[heading.index("put, MB/s")] == "200"
    assert row[heading.index("CPU-s/GB")] == "3.0"
    assert row[heading.index("get, MB/s")] == "–"
    assert row[heading.index("1 MiB of it, s")] == "0.250"
    assert settings == "- Box: as it comes."


def test_a_row_says_why_a_system_failed() -> None:
    table = markdown([Row(FACTS, [{"put": measured(1, 1.0, 1.0)}], "It said a|b.")])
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
    changed = by_itself(settings)
    assert changed["Bootstrap"] == []
    assert changed["Discovery"] == {"MDNS": {"Enabled": False}}
    assert changed["Addresses"]["Swarm"] == ["/ip4/127.0.0.1/tcp/0"]
    assert changed["Identity"] == settings["Identity"]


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
    def run(tools: Tools, folder: Path) -> Iterator[Box]:
        if not starts:
            raise FailedError("It has no key.")
        yield Box(folder, spoil)

    return Peer(Facts(name, "1", 1, False, "no", "none"), "", run)


def shorten(path: Path) -> None:
    os.truncate(path, path.stat().st_size - 1)


@pytest.mark.full
def test_who_fails_does_not_keep_the_others_from_their_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "sync", lambda: None)  # whatever else the machine writes would be waited for
    workload = Workload(tmp_path / "large", tmp_path / "small")
    ground.make_file(workload.large, 100_000)
    ground.make_files(workload.small, 3, 10)
    peers = [box("locked", starts=False), box("lossy", shorten), box("good")]
    locked, lossy, good, copies, socket = compare(peers, 2, workload, tmp_path, tmp_path / "tools")
    assert (locked.failed, locked.runs) == ("It has no key.", [])
    assert "did not come back whole" in lossy.failed
    assert lossy.runs == []
    assert good.failed == ""
    assert [sorted(run) for run in good.runs] == [["get", "get small", "put", "put small"]] * 2
    assert good.median("put small", "files_per_second") == 3
    assert [list(run) for run in (*copies.runs, *socket.runs)] == [["put"], ["put"], ["get"], ["get"]]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["large", "small"]
