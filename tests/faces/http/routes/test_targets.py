"""Routes for targets. `test_local.py` shows that only the browser of `capsa web` reaches them."""

from __future__ import annotations

import asyncio

import pytest

import capsa
from capsa.faces.cli.demo.processes import NodeProcess
from tests.faces.http.conftest import Site
from tests.node.network import until

pytestmark = pytest.mark.full
TARGETS = "/local/targets"


async def last_job(site, target):
    """Wait for the end of a target's job, and return its state and outcome."""

    def job():
        return next(one for one in site.local("GET", f"{TARGETS}/jobs").json["jobs"] if one["target"] == target)

    async def has_ended():
        return job()["state"] != "running"

    await until(has_ended)
    return job()["state"], job()["outcome"]


async def test_a_target_is_filled_checked_and_removed_by_jobs(site, tmp_path):
    site.file("PUT", "note", b"hello")
    (disk := tmp_path / "USB-1").mkdir()
    for wrong in ({"place": "USB-1"}, {"place": "s3://backups/ann", "credentials": "key.txt"}):
        assert site.local("POST", TARGETS, wrong).status == 400, "a path must be absolute"
    assert site.local("POST", f"{TARGETS}/sync", {"name": "USB-1"}).status == 404
    target = site.local("POST", TARGETS, {"place": str(disk)}).json["target"]["id"]
    assert await last_job(site, target) == ("done", "USB-1 was updated.")
    assert [one["current"] for one in site.local("GET", TARGETS).json["targets"]] == [True]

    disk.rename(tmp_path / "drawer")
    assert site.local("POST", f"{TARGETS}/sync", {"name": "USB-1", "check": True}).status == 202
    state, outcome = await last_job(site, target)
    assert state == "failed" and "USB-1" in outcome and "'capsa " not in outcome
    assert site.local("POST", f"{TARGETS}/remove", {"name": target}).status == 202
    assert (await last_job(site, target))[0] == "done"
    assert site.local("GET", TARGETS).json == {"targets": []}


async def test_a_friend_imports_a_disk(tmp_path):
    capsa.create_home(ben := tmp_path / "ben", name="Ben", copies=1)
    (disk := tmp_path / "disk").mkdir()
    with NodeProcess.started(ben, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0") as node:
        invite = Site(ben, str(node.http)).call("POST", "/invites", {}).json["invite"]
        await asyncio.to_thread(capsa.join, invite, tmp_path / "ann", name="Ann")
    async with capsa.AsyncClient(tmp_path / "ann") as ann:
        await ann.write("note", b"hello", wait=False)
        await ann.add_target(disk)
        await ann.sync_targets()
    with NodeProcess.started(ben, "--listen", "none", "--http", "127.0.0.1:0") as node:
        site = Site(ben, str(node.http))
        assert site.local("POST", f"{TARGETS}/import", {"place": str(disk)}).status == 202
        state, outcome = await last_job(site, "")
        assert state == "done", outcome
        assert site.local("GET", f"{TARGETS}/jobs").json["jobs"][0]["copied"] > 0
