"""Routes for targets. `test_local.py` shows that only the browser of `capsa web` reaches them."""

from __future__ import annotations

import asyncio

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.http.routes.monitoring import write_metrics
from tests.frontends.http.conftest import Site
from tests.node.network import until
from tests.stores.bucket.service import KEY, s3_service
from tests.stores.targets.read_errors import invert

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

    assert [one["location"] for one in site.local("GET", "/status").json["targets"]] == [str(disk)]
    for_token = site.call("GET", "/status")
    assert [one["name"] for one in for_token.json["targets"]] == ["USB-1"] and bytes(disk) not in for_token.body

    disk.rename(tmp_path / "drawer")
    assert site.local("POST", f"{TARGETS}/sync", {"name": "USB-1", "check": True}).status == 202
    state, outcome = await last_job(site, target)
    assert state == "failed" and "USB-1" in outcome and "'capsa " not in outcome
    assert site.local("POST", f"{TARGETS}/remove", {"name": target}).status == 202
    assert (await last_job(site, target))[0] == "done"
    assert site.local("GET", TARGETS).json == {"targets": []}


async def test_a_bucket_that_is_added_by_the_form_is_filled_and_recovers_the_files(tmp_path):
    phrase = capsa.create_home(ann := tmp_path / "ann", name="Ann").phrase
    (key := tmp_path / "key.txt").write_text("".join(f"{name} = {value}\n" for name, value in KEY.items()))
    with s3_service() as service:
        form = {"endpoint": service.url, "region": "garage", "credentials": str(key)}
        with NodeProcess.started(ann, "--listen", "none", "--http", "127.0.0.1:0") as node:
            site = Site(ann, str(node.http))
            site.file("PUT", "note", b"hello")
            added = site.local("POST", TARGETS, {"place": "s3://pool/ann", "name": "Cloud", **form})
            assert added.status == 201, added.body
            assert await last_job(site, added.json["target"]["id"]) == ("done", "Cloud was updated.")
            assert b"s3://" not in site.call("GET", "/status").body
        new = tmp_path / "new"
        await asyncio.to_thread(capsa.recover, phrase, home=new, source="s3://pool/ann", service=form)
        async with capsa.AsyncClient(new) as client:
            assert await client.read("note") == b"hello"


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


async def test_bad_sectors_reach_the_metrics_and_the_banner_whose_buttons_work(site, tmp_path):
    def buttons():
        messages = site.local("GET", "/health/banner").json["messages"]
        return {button["label"]: button for one in messages if "bad sector" in one["text"] for button in one["buttons"]}

    def press(label, **body):
        return site.local("POST", "/local/remedies", {"remedy": buttons()[label]["remedy"], **body}).json["to_confirm"]

    site.file("PUT", "note", b"hello")
    (disk := tmp_path / "USB").mkdir()
    for parity in (False, True):
        target = site.local("POST", TARGETS, {"place": str(disk), "parity": parity}).json["target"]
        await last_job(site, target["id"])
        assert target["parity"] == any(disk.glob("*/*/*/parity/*")) == parity
    invert(min(disk.glob("*/*/*/segments/*")))
    site.local("POST", f"{TARGETS}/sync", {"name": "USB", "check": True})
    assert await last_job(site, target["id"]) == ("done", "USB was repaired: 1 bad sector corrected.")
    async with capsa.AsyncClient(site.home) as client:
        metrics = write_metrics(await client.figures(), is_ready=True)
    assert f'capsa_target_corrected_sectors_total{{target="{target["id"]}",name="USB"}} 1\n' in metrics

    assert "Check the disks" not in buttons()
    site.local("POST", "/local/remedies", {"remedy": {"action": "target sync", "arguments": ["--check"]}})
    assert await last_job(site, target["id"]) == ("done", "USB was checked, and no further damage was found.")
    assert press("Acknowledge …", confirmed=press("Acknowledge …")) == [] and not buttons()
