"""The drills of a real node."""

from __future__ import annotations

import asyncio
import logging

import pytest

import capsa
from capsa.api import chores
from capsa.api.drill.record import read_drills
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings
from capsa.api.keystore import keychain
from capsa.api.keystore.unlock import change_passphrase
from capsa.api.runtime import SystemClock, ThreadWorkers
from capsa.api.schedule.scheduler import Scheduler
from capsa.api.schedule.supervisor import Supervisor
from capsa.core.backup.settings import BackupSettings
from tests.api.schedule.stubs import AtOnce
from tests.node.network import live, secret_of, until, write


@pytest.mark.full
async def test_a_node_drills_once_its_keys_are_open(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(chores, "DRILL_POLL_S", 0.05)
    monkeypatch.setattr(keychain, "recall_keys", lambda home: None)
    monkeypatch.delenv("CAPSA_PASSPHRASE", raising=False)
    caplog.set_level(logging.DEBUG, chores.__name__)

    async def was_locked():
        return "keys are locked" in caplog.text

    async def has_passed():
        return read_drills(ann.root).passed > 0

    async def story(client):
        async with capsa.AsyncClient(ann.root, passphrase="secret") as home:
            await network.acquainted("ben", "ann")
            await home.put(write(tmp_path / "note", b"a note"))
        await until(was_locked)
        assert not (ann.root / "drill.json").exists()
        await client.unlock("secret")
        await until(has_passed)
        done.set()

    async with live(tmp_path, "ben", copies=1) as network, asyncio.TaskGroup() as group:
        ann, done, workers = network.home("ann"), asyncio.Event(), ThreadWorkers()
        await change_passphrase(ann, ann.keystore(), secret_of("owner ann"), "secret", workers)
        workers.close()
        where = {"listen": ["tcp://127.0.0.1:0"], "peers": [network.address("ben")]}
        node = group.create_task(capsa.run_node(ann.root, frontends=[story], **where))
        await done.wait()
        node.cancel()


async def test_a_backup_is_known_to_run_until_it_ends_however_that_is(tmp_path, monkeypatch):
    begun, end = asyncio.Event(), asyncio.Event()

    async def keep(*_):
        begun.set()
        await end.wait()
        raise RuntimeError

    async def has_ended():
        return not supervisor.is_backing_up()

    monkeypatch.setattr(Scheduler, "_run_in_child_process", keep)
    settings = HomeSettings(keep=(BackupSettings(str(tmp_path), "photos"),))
    supervisor = Supervisor(DataDirectory(tmp_path, b"", b"", b"", "ann"), settings, AtOnce(), SystemClock())
    async with asyncio.TaskGroup() as group:
        running = group.create_task(supervisor.run())
        await begun.wait()
        assert supervisor.is_backing_up()
        end.set()
        await until(has_ended)
        running.cancel()
