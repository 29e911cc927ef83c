"""Execute the file operations of the default workload, and record their results in the model."""

from __future__ import annotations

import asyncio
import io
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Final

from capsa.client.scan.jobs import PutOptions, Stored
from capsa.core.files.caps import Cap
from capsa.errors import CapsaError, NoSpaceError, NotFoundError, RefusedError
from capsa.testing.swarm.cluster import Cluster
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.coverage import Coverage, RareEvent
from capsa.testing.swarm.ledger import Ledger
from capsa.testing.swarm.plans import Action, ActionKind
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.sources import START

_FOLDER_FILES: Final = 4


class Owners:
    """Runs the owners' commands on a cluster, and keeps a model of each owner's files."""

    def __init__(self, cluster: Cluster, coverage: Coverage) -> None:
        self._cluster = cluster
        self._coverage = coverage
        self.ledgers: dict[str, Ledger] = defaultdict(Ledger)
        self.caps: dict[Cap, bytes] = {}
        """The expected content of each successfully stored file, by its cap (read token), for checking later reads."""

    async def do(self, action: Action) -> None:
        """Execute one planned file operation. A failed operation is not retried."""
        home = action.home
        match action.kind:
            case ActionKind.PUT:
                await self._put(action, {action.path: content(action.content, action.size)})
            case ActionKind.FOLDER:
                files = {
                    f"{action.path}/kanarie {n}": content(action.content + n, action.size) for n in range(_FOLDER_FILES)
                }
                await self._put(action, files)
            case ActionKind.GET:
                await self._command(action, lambda client: self._get(client, home, action.path))
            case ActionKind.RANGE:
                await self._command(action, lambda client: self._get_range(client, action))
            case ActionKind.GET_BY_CAP:
                await self._command(action, lambda client: self._get_by_cap(client, action.content))
            case ActionKind.REMOVE:
                await self._command(action, lambda client: self._remove(client, home, action.path))

    async def _command[T](self, action: Action, work: Callable[[SimulatedClient], Awaitable[T]]) -> None:
        """Run one command, which may be killed on the way."""
        outcomes: list[CapsaError] = []
        host = self._cluster.grid.command(action.home, work, failed=outcomes.append)
        if action.killed_after is not None:
            await asyncio.sleep(action.killed_after)
            if host.running:
                self._coverage.note(RareEvent.COMMAND_KILLED)
                host.power_off()
        await host.ended()
        for error in outcomes:
            if isinstance(error, NoSpaceError):
                self._coverage.note(RareEvent.NO_SPACE)

    # --- puts

    async def _put(self, action: Action, contents: dict[str, bytes]) -> None:
        ledger, loop = self._ledger(action.home), asyncio.get_running_loop()
        options = PutOptions(
            copies=action.copies,
            private=action.private,
            new_version=action.new_version,
            wait=action.wait,
            retain_until=int(START + loop.time()) + action.retain if action.retain else 0,
        )

        async def put(client: SimulatedClient) -> None:
            until = options.retain_until - START
            puts = {
                path: ledger.begin_put(action.home, path, data, loop.time(), until) for path, data in contents.items()
            }
            async for stored in client.put_each(contents, options):
                if stored.error is None:
                    ledger.acknowledge(stored.path, puts[stored.path], loop.time(), unchanged=stored.unchanged)
                self._note(stored, contents[stored.path])

        await self._command(action, put)

    def _note(self, stored: Stored, data: bytes) -> None:
        if isinstance(stored.error, RefusedError):
            self._coverage.note(RareEvent.REFUSED)
        elif isinstance(stored.error, NoSpaceError):
            self._coverage.note(RareEvent.NO_SPACE)
        if stored.error is not None or stored.cap is None:
            return
        self.caps[stored.cap] = data
        if stored.durable < stored.wanted:
            self._coverage.note(RareEvent.SHORT_PUT)
        if not stored.unchanged and stored.new_bytes == 0 and stored.blocks:
            self._coverage.note(RareEvent.PUT_RESUMED)

    # --- gets

    async def _get(self, client: SimulatedClient, home: str, path: str) -> None:
        begun = asyncio.get_running_loop().time()
        contents = await client.files.catalog.contents()
        # A real command would exit with status 6 here.
        contents.check_whole("The read is not judged")
        view = await contents.look_up(path)
        found = None if view.current is None else await client.get(view.current.cap)
        self._ledger(home).check_read(path, found, begun, home)
        if view.current is not None and self._cluster.has_single_holder(view.current.cap.root):
            self._coverage.note(RareEvent.LAST_COPY)

    async def _get_range(self, client: SimulatedClient, action: Action) -> None:
        """Fetch some bytes from the middle of a stored file."""
        view = await (await client.files.catalog.contents()).look_up(action.path)
        if view.current is None:
            return
        root = await client.reader.open(view.current.cap)
        start = min(action.size, root.size) // 3
        out = io.BytesIO()
        await client.reader.read(root, out, start=start, stop=start + 1_500)
        if (whole := self.caps.get(view.current.cap)) is not None and out.getvalue() != whole[start : start + 1_500]:
            violated(Invariant.RIGHT_BYTES, f"a range of {action.path} at {action.home}")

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
                self._coverage.note(RareEvent.RETAINED)
            elif isinstance(removed.error, NotFoundError) and removal.before:
                violated(Invariant.READS_BACK, f"{path} at {home} cannot be removed, for it is not there")

    def _ledger(self, home: str) -> Ledger:
        return self.ledgers[self._cluster.owner_of(home)]
