"""`cluster`: its refusals, and real nodes that outlive the command."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from capsa.api.cluster.control import Cluster
from capsa.api.home.create import run_in_thread
from capsa.frontends.cli import main
from tests.frontends.cli.demo.leftovers import processes_in

CLUSTER = [sys.executable, "-m", "capsa", "cluster"]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The default folder of the cluster, whose name needs quoting. Its nodes are stopped at the end."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "Ann's data"))
    monkeypatch.setenv("CAPSA_HOME", str(tmp_path / "own"))
    folder = tmp_path / "Ann's data" / "capsa-cluster"
    yield folder
    if folder.exists():
        run_in_thread(Cluster(folder).stop())
    assert not (tmp_path / "own").exists() and not folder.with_name("capsa").exists()


def cluster(*words, code=0):
    done = subprocess.run([*CLUSTER, *words, "--json"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    assert done.returncode == code, done.stderr
    return json.loads(done.stdout)


def states():
    return [node["state"] for node in cluster("status")["nodes"]]


@pytest.mark.parametrize(
    ("typed", "code", "said"),
    [
        ("start --nodes 0", 2, "from 1 to 16"),
        ("start --nodes 17", 2, "from 1 to 16"),
        ("start --dir=", 2, "--dir is empty"),
        ("start --home here", 2, "--dir"),
        ("start 3", 10, "--nodes N"),
        ("stop --nodes 2", 2, "--nodes applies only"),
        ("stop --yes", 2, "takes --yes"),
        ("remove 1 --yes", 2, "whole cluster"),
        ("status a b", 2, "one stored path"),
        *((action, 10, "There is no cluster") for action in ("stop", "status", "remove --yes")),
    ],
)
def test_a_refused_command_creates_nothing(folder, capsys, typed, code, said):
    assert main(["cluster", *typed.split()]) == code
    assert said in capsys.readouterr().err
    assert not folder.exists()


@pytest.mark.safety
def test_cluster_remove_deletes_nothing_without_confirmation(folder, capsys):
    run_in_thread(Cluster(folder).create(1))
    assert main(["cluster", "remove"]) == 7
    assert main(["cluster", "stop", "../1"]) == 2
    assert main(["cluster", "status", "key"]) == 6
    assert main(["cluster", "status"]) == 0
    assert "0 of 1 node running" in capsys.readouterr().out
    assert main(["cluster", "remove", "--yes"]) == 0
    assert not folder.exists()


@pytest.mark.full
def test_the_printed_commands_work_as_they_are_pasted(folder):
    printed = subprocess.check_output([*CLUSTER, "start"], text=True)
    *commands, remove = [line for line in printed.splitlines() if line.startswith("  ")]
    stored, status, _, fetched = (subprocess.check_output(line, shell=True, text=True) for line in commands)
    assert "3 remote copies" in stored and status.count("1 of 1") == 4 and fetched == "Salve\n"
    assert cluster("status", "greeting")["holders"] == {"1": None, "2": 1, "3": 1, "4": 1}
    cluster("status", "absent", code=3)
    assert [node["peers"] for node in cluster("start", "1")["nodes"]] == [3] * 4
    subprocess.run(f"{remove} --yes", shell=True, check=True)
    assert not folder.exists() and not processes_in(folder)


@pytest.mark.full
def test_concurrent_starts_make_one_cluster(folder):
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda _: cluster("start", "--nodes", "2"), range(3)))
    assert sorted(result["created"] for result in results) == [False, False, True]
    assert len({node["pid"] for result in results for node in result["nodes"]}) == 2


@pytest.mark.full
def test_a_failed_start_names_the_cause_and_leaves_no_node(folder):
    run_in_thread(Cluster(folder).create(3))
    (folder / "2" / "keys" / "device").unlink()
    assert "Node 2 did not start: The key file" in cluster("start", code=1)["error"]["message"]
    assert not processes_in(folder)


@pytest.mark.full
def test_restarted_frozen_and_killed_nodes_are_seen_as_they_are(folder):
    pid = cluster("start", "--nodes", "2")["nodes"][0]["pid"]
    assert main(["--home", str(folder / "2"), "restart"]) == 0
    os.kill(pid, signal.SIGSTOP)
    try:
        assert states() == ["unresponsive", "running"]
    finally:
        os.kill(pid, signal.SIGKILL)
    assert states() == ["stopped", "running"]
    cluster("start")
    assert cluster("stop")["stopped"] == ["1", "2"]
