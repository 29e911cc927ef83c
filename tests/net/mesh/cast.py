"""Peers on a simulated network, in virtual time."""

from __future__ import annotations

import asyncio
import functools
import inspect
from contextlib import AsyncExitStack

from capsa.net import Peer
from capsa.testing.world import loop
from capsa.testing.world.network import SimNetwork
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.trace import Trace

SECRET = "not random, but long enough"


def address(host):
    return f"sim://{host}:1"


class Mesh(AsyncExitStack):
    def __init__(self, seed=0):
        super().__init__()
        self.network = SimNetwork(seed, Trace())
        self.entropy = SeededEntropy(seed, "peers")
        self.running = []

    async def start(self, host, *bootstrap, secret=SECRET, **options):
        options = {"name": host, "listen": address(host), "bootstrap": [*map(address, bootstrap)], **options}
        peer = Peer(secret, transports=[self.network.transport(host)], entropy=self.entropy, **options)
        self.running.append(await peer.__aenter__())
        self.push_async_callback(self.stop, peer)
        return peer

    async def connected(self, *hosts):
        peers = [await self.start(host, hosts[0]) for host in hosts]
        for peer in peers:
            await peer.wait_for_peers(len(peers) - 1)
        return peers

    async def stop(self, peer):
        if peer in self.running:
            self.running.remove(peer)
            await peer.__aexit__(None, None, None)

    async def kill(self, peer):
        """Stop a peer whose goodbye reaches nobody."""
        self.network.crash(peer.name)
        await self.stop(peer)

    def beside(self, work):
        """Run a task until the end of the test."""

        async def end():
            task.cancel()
            await asyncio.wait([task])

        task = asyncio.ensure_future(work)
        self.push_async_callback(end)
        return task


def simulated(test):
    """Run a test with a `Mesh` as its first argument. It fails if it leaves a task behind."""

    @functools.wraps(test)
    def run(**arguments):
        async def main():
            async with asyncio.timeout(1000), Mesh(arguments.get("seed", 0)) as mesh:
                await test(mesh, **arguments)

        loop.run(main())

    run.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    del run.__wrapped__
    return run


def names(peers):
    return sorted(one.name for one in peers)


async def echo(peer):
    async for message in peer.messages():
        message.reply(message.data)
