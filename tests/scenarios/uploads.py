"""Simulated servers that each serve multipart uploads, as gateways behind a load balancer do."""

from __future__ import annotations

import asyncio

from blake3 import blake3

from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.uploads import Uploads
from capsa.core.catalog.labels import Labels
from capsa.core.control.status import Status
from capsa.core.quorum.requirement import Caller
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.world.world import simulate
from tests.scenarios.programs import DESTROYER, Program, pieces_of


class Gateways:
    """Sends each request to the named host, which looks the upload up as the S3 frontend does."""

    def __init__(self, servers):
        self.servers, self.grid = servers, servers.grid
        self.uploads = {home: Uploads() for home in servers.homes}

    async def request(self, home, work):
        async def main(connection):
            connection.link.caller = Caller.PROGRAM
            program = Program(connection, DESTROYER)
            program.uploads = self.uploads[home]
            try:
                return await work(program)
            finally:
                await connection.commits.close()
                connection.catalog.clear()

        return await self.servers.command(home, main)

    async def on_upload(self, home, upload, work):
        async def main(program):
            view = await program.view()
            return await work(program.uploads, view, await program.uploads.find(view, upload.name, upload.id))

        return await self.request(home, main)

    async def begin(self, home, name="b/k"):
        async def work(program):
            return await program.uploads.begin(await program.view(), name, (), 0, None)

        return await self.request(home, work)

    async def send(self, home, upload, number, data):
        """Send a part, which is given as bytes or as a stream."""
        pieces = pieces_of(data) if isinstance(data, bytes) else data
        return await self.on_upload(
            home, upload, lambda uploads, view, found: uploads.add_part(view, found, number, pieces, len, Labels)
        )

    async def parts(self, home, upload):
        return await self.on_upload(home, upload, Uploads.parts)

    async def complete(self, home, upload, condition=None):
        async def work(uploads, view, found):
            return await uploads.complete(view, found, await uploads.parts(view, found), Labels(), condition)

        return await self.on_upload(home, upload, work)

    async def abort(self, home, upload):
        await self.on_upload(home, upload, Uploads.abort)

    async def listed(self, home):
        async def work(program):
            return await program.uploads.all(await program.view(), "b/")

        return await self.request(home, work)

    async def history(self, home, name="b/k"):
        """Return the contents of an object's versions, after checking the hash of the whole newest file."""

        async def work(program):
            found = await program.history(name)
            for version in (await (await program.view()).layers(name))[:1]:
                root = await program.connection.reader().open(version.cap)
                assert not root.entries or root.digest == blake3(found[0]).digest()
            return found

        return await self.request(home, work)

    async def stored_mib(self):
        """Return how many whole mebibytes each running host stores, once messages have had time to arrive."""
        await self.servers.settle()
        running = [home for group in self.servers.groups for home in group]
        return [
            (await self.grid.run(home, lambda client: client.link.ask(Status()))).size_bytes >> 20 for home in running
        ]

    async def restart(self, home):
        await self.servers.stop(home)
        await self.start(home)

    async def start(self, home):
        self.uploads[home] = Uploads()
        self.servers.start(home)
        await self.servers.settle()


def with_gateways(folder, story, nodes=3, copies=2, seed=1):
    async def main(world):
        servers = Servers(world, [f"n{number + 1}" for number in range(nodes)], copies, folder)
        for home in servers.homes:
            servers.grid.change(home, is_server=True, segment_size=8 << 20)
            AccessKeys(folder / home).add(DESTROYER)
        await servers.gather()
        await servers.settle()
        await story(Gateways(servers))

    simulate(main, seed)


async def outcomes(*requests):
    """Run requests concurrently, and return their results or errors."""
    return await asyncio.gather(*requests, return_exceptions=True)
