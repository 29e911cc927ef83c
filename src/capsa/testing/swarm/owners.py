"""Execute the file operations of the default workload, and record their results in the model."""

from __future__ import annotations

import asyncio
import io
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from capsa.client.scan.jobs import PutOptions, Stored
from capsa.core.files.caps import Cap
from capsa.errors import CapsaError, NoSpaceError, NotFoundError, RefusedError
from capsa.testing.swarm.cluster import Cluster
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.ledger import Ledger
from capsa.testing.swarm.plans import Deed, Does
from capsa.testing.swarm.sometimes import Reached, Sometimes
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.sources import START

T = TypeVar("T")

_FOLDER_FILES: Final = 4


class Owners:
    """Runs the owners' commands on a cluster, and keeps a model of each owner's files."""

    def __init__(self, cluster: Cluster, reached: Reached) -> None:
        self._cluster = cluster
        self._reached = reached
        self.ledgers: dict[str, Ledger] = defaultdict(Ledger)
        self.caps: dict[Cap, bytes] = {}
        """The content of acknowledged puts, by cap."""

    async def do(self, deed: Deed) -> None:
        """Execute one planned file operation. A failed operation is not retried."""
        home = deed.home
        match deed.does:
            case Does.PUT:
                await self._put(deed, {deed.path: content(deed.content, deed.size)})
            case Does.FOLDER:
                files = {f"{deed.path}/kanarie {n}": content(deed.content + n, deed.size) for n in range(_FOLDER_FILES)}
                await self._put(deed, files)
            case Does.GET:
                await self._command(deed, lambda client: self._get(client, home, deed.path))
            case Does.RANGE:
                await self._command(deed, lambda client: self._get_range(client, deed))
            case Does.GET_BY_CAP:
                await self._command(deed, lambda client: self._get_by_cap(client, deed.content))
            case Does.REMOVE:
                await self._command(deed, lambda client: self._remove(client, home, deed.path))

    async def _command(self, deed: Deed, work: Callable[[SimulatedClient], Awaitable[T]]) -> None:
        """Run one command, which may be killed on the way."""
        outcomes: list[CapsaError] = []
        host = self._cluster.circle.command(deed.home, work, failed=outcomes.append)
        if deed.killed_after is not None:
            await asyncio.sleep(deed.killed_after)
            if host.running:
                self._reached.note(Sometimes.COMMAND_KILLED)
                host.power_off()
        await host.ended()
        for error in outcomes:
            if isinstance(error, NoSpaceError):
                self._reached.note(Sometimes.NO_SPACE)

    # --- puts

    async def _put(self, deed: Deed, contents: dict[str, bytes]) -> None:
        ledger, loop = self._ledger(deed.home), asyncio.get_running_loop()
        options = PutOptions(
            copies=deed.copies,
            private=deed.private,
            new_version=deed.new_version,
            wait=deed.wait,
            retain_until=int(START + loop.time()) + deed.retain if deed.retain else 0,
        )

        async def put(client: SimulatedClient) -> None:
            until = options.retain_until - START
            puts = {
                path: ledger.begin_put(deed.home, path, data, loop.time(), until) for path, data in contents.items()
            }
            async for stored in client.put_each(contents, options):
                if stored.error is None:
                    ledger.acknowledge(stored.path, puts[stored.path], loop.time(), unchanged=stored.unchanged)
                self._note(stored, contents[stored.path])

        await self._command(deed, put)

    def _note(self, stored: Stored, data: bytes) -> None:
        if isinstance(stored.error, RefusedError):
            self._reached.note(Sometimes.REFUSED)
        elif isinstance(stored.error, NoSpaceError):
            self._reached.note(Sometimes.NO_SPACE)
        if stored.error is not None or stored.cap is None:
            return
        self.caps[stored.cap] = data
        if stored.durable < stored.wanted:
            self._reached.note(Sometimes.SHORT_PUT)
        if not stored.unchanged and stored.new_bytes == 0 and stored.blocks:
            self._reached.note(Sometimes.PUT_RESUMED)

    # --- gets

    async def _get(self, client: SimulatedClient, home: str, path: str) -> None:
        begun = asyncio.get_running_loop().time()
        contents = await client.files.catalog.contents()
        # A real command would exit with status 6 here.
        contents.check_whole("The read is not judged")
        view = await contents.look_up(path)
        found = None if view.current is None else await client.get(view.current.cap)
        self._ledger(home).check_read(path, found, begun, home)
        if view.current is not None and self._cluster.is_rare(view.current.cap.root):
            self._reached.note(Sometimes.LAST_COPY)

    async def _get_range(self, client: SimulatedClient, deed: Deed) -> None:
        """Fetch some bytes from the middle of a stored file."""
        view = await (await client.files.catalog.contents()).look_up(deed.path)
        if view.current is None:
            return
        root = await client.reader.open(view.current.cap)
        start = min(deed.size, root.size) // 3
        out = io.BytesIO()
        await client.reader.read(root, out, start=start, stop=start + 1_500)
        if (whole := self.caps.get(view.current.cap)) is not None and out.getvalue() != whole[start : start + 1_500]:
            violated(Invariant.RIGHT_BYTES, f"a range of {deed.path} at {deed.home}")

    async def _get_by_cap(self, client: SimulatedClient, number: int) -> None:
        if not self.caps:
            return
        cap, data = list(self.caps.items())[number % len(self.caps)]
        if await client.get(cap) != data:
            violated(Invariant.RIGHT_BYTES, "a file that was read by its cap")

    # --- removals

    async def _remove(self, client: SimulatedClient, home: str, path: str) -> None:
        ledger = self._ledger(home)
        removal = ledger.begin_removal(home, path)
        async for removed in client.files.remover.remove([path]):
            if removed.error is None:
                ledger.acknowledge_removal(removal, asyncio.get_running_loop().time())
            elif isinstance(removed.error, RefusedError):
                self._reached.note(Sometimes.RETAINED)
            elif isinstance(removed.error, NotFoundError) and removal.before:
                violated(Invariant.READS_BACK, f"{path} at {home} cannot be removed, for it is not there")

    def _ledger(self, home: str) -> Ledger:
        return self.ledgers[self._cluster.owner_of(home)]
