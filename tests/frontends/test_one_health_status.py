"""`status`, `doctor`, `top`, the web UI, `/metrics`, Python and `on_problem` all show the same health status."""

from __future__ import annotations

import asyncio
import json
import shutil
import time
from contextlib import ExitStack, closing

import pytest

import capsa
from capsa.api.backup.jobs.status import write_troubles
from capsa.api.drill.record import change_drills
from capsa.api.health.alarms import Alarms
from capsa.api.runtime import ThreadWorkers
from capsa.core.drill import DrillHistory
from capsa.core.health.alarms import Problem, ProblemHistory
from capsa.core.text.times import show_day
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import PATIENCE_SECONDS, start, until_alive
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.full


async def told_to_command(home):
    """What `on_problem` gets with the news that an earlier problem is over."""
    told = home.parent / "told"
    told.unlink(missing_ok=True)
    write_troubles(home, {Problem.DISK: ProblemHistory(1.0, "", 1.0, gone_s=86400.0, told=1.0, heard=True)})
    with closing(ThreadWorkers()) as workers:
        alarms = Alarms(home, ["sh", "-c", f'cat > "{told}.new" && mv "{told}.new" "{told}"'], workers)
        async with asyncio.timeout(PATIENCE_SECONDS), asyncio.TaskGroup() as group:
            looking = group.create_task(alarms.run())
            while not told.exists():  # noqa: ASYNC110 - another process writes it
                await asyncio.sleep(0.05)
            looking.cancel()
    return json.loads(told.read_text())


def agree(site, safety, words):
    """Wait until `status` says this, and ask all the others."""
    end = time.monotonic() + PATIENCE_SECONDS
    while words not in (status := run_well(site.home, "status").last)["files"]["sentence"]:
        assert time.monotonic() < end, status
        time.sleep(0.3)
    doctor, top = run(site.home, "doctor"), run_well(site.home, "top", "--count", "1").last
    with capsa.Client(site.home) as client:
        python = client.health()
    frontends = [doctor.last["files"], top["files"], site.call("GET", "/health").json]
    frontends += [{name: getattr(python, name) for name in status["files"]}, asyncio.run(told_to_command(site.home))]
    assert [{name: frontend[name] for name in status["files"]} for frontend in frontends] == [status["files"]] * 5
    metrics = site.ask("GET", "/metrics", headers={"Authorization": f"Bearer {site.token}"}).body.decode()
    assert f'capsa_safety{{level="{safety}"}} 1' in metrics
    assert f'capsa_health{{state="{top["health"]}"}} 1' in metrics
    assert (status["files"]["safety"], status["health"]) == (safety, top["health"])
    assert doctor.code == (safety in ("risk", "lost"))
    return status["health"]


def test_in_each_situation(tmp_path):
    ann, ben, pictures = tmp_path / "ann", tmp_path / "ben", tmp_path / "Pictures"
    pictures.mkdir()
    (pictures / "sea").write_text("sea")
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with ExitStack() as nodes:
        node = nodes.enter_context(NodeProcess.started(ann, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0"))
        site = Site(ann, str(node.http))
        run_well(ben, "join", run_well(ann, "invite").last["invite"], "--name", "Ben")
        with start(ben):
            until_alive(ann, 2)
            assert agree(site, "empty", "Nothing is stored yet.") == "ok"
            run_well(ann, "put", "-r", str(pictures))
            assert agree(site, "safe", "Your file is safe at Ben's.") == "ok"
            shutil.rmtree(pictures)
            (ann / "capsa.toml").write_text(f'[[keep]]\nfolder = "{pictures}"\n')
            assert agree(site, "risk", "Pictures") == "degraded"
            (ann / "capsa.toml").write_text("")
            change_drills(
                ann, lambda _: DrillHistory(86400, 2 * 86400, "1 of 2 files could not be recovered", tried=time.time())
            )
            assert agree(site, "risk", f"The recovery drill of {show_day(2 * 86400)} failed: 1 of 2") == "degraded"
            assert run_well(ann, "status").last["drilled"] == "1970-01-02T00:00:00Z"
            run_well(ann, "drill")
        assert agree(site, "working", "Ben's computer has been off since") == "alone"


def test_a_recovered_home_is_green_though_its_keys_are_locked(tmp_path):
    ann, ben, new = tmp_path / "ann", tmp_path / "ben", tmp_path / "new"
    phrase = capsa.create_home(ann, name="Ann", copies=1).phrase
    with ExitStack() as nodes:
        with start(ann):
            run_well(ben, "join", run_well(ann, "invite").last["invite"], "--name", "Ben")
            nodes.enter_context(start(ben))
            until_alive(ann, 2)
            run_well(ann, "put", __file__)
        capsa.recover(phrase, run_well(ben, "card").last["card"], new, passphrase="correct horse")
        nodes.enter_context(start(new))
        end = time.monotonic() + PATIENCE_SECONDS
        while (status := run_well(new, "status").last)["files"]["safety"] != "safe":
            assert time.monotonic() < end, status
            time.sleep(0.3)
        assert (status["keys"], status["files"]["sentence"]) == ("locked", "Your file is safe at Ben's.")
