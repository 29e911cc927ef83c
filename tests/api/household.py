"""Ann's computers and a friend who keeps their copies, with real nodes in this process."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

from capsa.api.files.get import get_folder
from capsa.api.files.put import put_folder
from capsa.api.home.connection import connect_home
from capsa.api.home.create import recovering
from capsa.api.keystore.unlock import unlock_with
from capsa.api.results import RemovedFile, SkippedFile
from capsa.client.scan.jobs import ignore_progress
from capsa.core.members.cards import Contact, make_card
from capsa.frontends.cli.demo.processes import run
from tests.node.network import live, secret_of


class Household:
    """The first computer is called as its owner, `ann`; the friend is `bob`."""

    def __init__(self, network, stack):
        self.network = network
        self._stack = stack

    @property
    def card(self):
        bob = self.network.home("bob")
        contact = Contact(bob.node, bob.owner, (self.network.address("bob"),))
        return make_card(self.network.founding()[0], bob.secret(), (contact,))

    async def recover(self, folder, name=None):
        """A further computer of Ann's, whose node runs; it is called as its folder, unless a `name` is given."""
        root, name = self.network.root / folder, folder if name is None else name
        async with recovering(root, secret_of("owner ann"), self.card, name=name, passphrase=None):
            pass
        await self.network.up(folder, capacity=0, bootstrap=(self.network.address("bob"),))
        return await self.connect(folder)

    async def connect(self, folder):
        await self.network.acquainted(*self.network.running)
        return await self._stack.enter_async_context(connect_home(self.network.root / folder, unlock=unlock_with(None)))

    async def lose(self, folder):
        await self.network.down(folder)

    async def command(self, folder, *words):
        """Run a command in a process of its own: in this one, it would need the main thread."""
        return await asyncio.to_thread(run, self.network.root / folder, *words, environment={"CAPSA_PASSPHRASE": ""})


@asynccontextmanager
async def household(tmp_path):
    async with live(tmp_path / "homes", "ann bob", copies=1) as network, AsyncExitStack() as stack:
        yield Household(network, stack)


def fill(folder, *names):
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)
    return folder


async def put(connection, folder, **options):
    return [one async for one in put_folder(connection, folder, None, options, exclude=(), progress=ignore_progress)]


async def mirror(connection, folder):
    """Store a folder; the keys that left the view, and why others that are missing stay."""
    results = await put(connection, folder, mirror="100%")
    staying = {one.key: one.what for one in results if isinstance(one, SkippedFile)}
    return [one.key for one in results if isinstance(one, RemovedFile)], staying


def restore(connection, path, target):
    return get_folder(connection, (path,), target, overwrite=False, progress=ignore_progress)


async def restored(connection, path, target):
    assert [one async for one in restore(connection, path, target)]
    return target / path
