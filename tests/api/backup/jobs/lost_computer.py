"""A household whose computer with scheduled backups is lost."""

from __future__ import annotations

import asyncio
import stat
import time
from contextlib import asynccontextmanager, suppress

import pytest

import capsa
from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unlock import unlock_with
from capsa.api.schedule import run
from capsa.core.backup.history import FolderHistory
from capsa.core.schedule import RunOrder, may_snapshot
from capsa.core.snapshots.rules import KeepRules

NIGHTLY = """
on_problem = ["/bin/tell-me", "backup"]
[forget]
keep_daily = 30
keep_within = "2d"
[[keep]]
folder = "~/Documents"
key = "documents"
at = "03:00"
exclude = ["*.tmp", 'a "b"']
mirror = true
mirror_max = "30%"
"""


class Computer:
    """One of Ann's computers: a home directory, and capsa's home in it."""

    def __init__(self, house, name):
        self.house, self.name = house, name
        self.user = house.folder / name
        self.root, self.documents = self.user / ".capsa", self.user / "Documents"
        self.history = FolderHistory()
        self.user.mkdir()

    def sit_down(self):
        self.house.monkeypatch.setenv("HOME", str(self.user))

    def client(self, **options):
        self.sit_down()
        return capsa.AsyncClient(self.root, **options)

    def connected(self):
        self.sit_down()
        return connect_home(self.root, unlock=unlock_with(None), settle=5.0)

    def set(self, settings):
        (self.root / "capsa.toml").write_text(settings)

    def write(self, **files):
        self.documents.mkdir(exist_ok=True)
        for name, content in files.items():
            (self.documents / name).write_bytes(content)

    async def night(self, history=None):
        async with self.connected() as connection:
            settings = read_settings(self.root)
            order = RunOrder(str(self.root), settings.keep[0], history or FolderHistory(), 0.0, True, KeepRules())
            return await run.run_scheduled_backup(connection, order)

    async def next_run(self):
        """A run as the node orders it, after those before."""
        async with self.connected() as connection:
            [rule], now = read_settings(self.root).keep, time.time()
            snapshot = may_snapshot(rule, self.history, now, watched=1)
            done = await run.run_scheduled_backup(
                connection, RunOrder(str(self.root), rule, self.history, 0.0, snapshot)
            )
        self.history = done.after(self.history, now)
        return done


class House:
    def __init__(self, folder, monkeypatch):
        self.folder, self.monkeypatch = folder, monkeypatch
        self.ben = folder / "ben"

    async def invite(self):
        async with capsa.AsyncClient(self.ben) as ben:
            return (await ben.invite()).invite

    async def first(self, settings=NIGHTLY):
        laptop = Computer(self, "laptop")
        self.phrase = (await asyncio.to_thread(capsa.join, await self.invite(), laptop.root, name="laptop")).phrase
        laptop.set(settings)
        return laptop

    async def next(self, name, replaces="", **options):
        new = Computer(self, name)
        new.sit_down()
        card = await self.invite()
        new.recovered = await asyncio.to_thread(
            capsa.recover, self.phrase, card, new.root, name=name, replaces=replaces, **options
        )
        return new


@asynccontextmanager
async def running(root, **options):
    ready = asyncio.Event()
    node = asyncio.create_task(capsa.run_node(root, ready=lambda _: ready.set(), lan=False, **options))
    try:
        await asyncio.wait([node, waiting := asyncio.create_task(ready.wait())], return_when=asyncio.FIRST_COMPLETED)
        waiting.cancel()
        yield
    finally:
        node.cancel()
        with suppress(asyncio.CancelledError):
            await node


@pytest.fixture
async def house(tmp_path, monkeypatch):
    house = House(tmp_path, monkeypatch)
    capsa.create_home(house.ben, name="Ben", copies=1)
    async with running(house.ben, listen=["tcp://127.0.0.1:0"], capacity="100MB"):
        yield house


def tree(folder):
    """All that a restore must bring back."""
    found = {}
    for path in (folder, *folder.rglob("*")):
        status = path.lstat()
        content = path.readlink() if path.is_symlink() else path.read_bytes() if path.is_file() else None
        found[str(path.relative_to(folder))] = (stat.filemode(status.st_mode), status.st_mtime_ns, content)
    return found
