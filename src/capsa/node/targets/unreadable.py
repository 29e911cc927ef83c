"""Deal with the objects of a target whose requests fail although its server answers.

Such an object may be intact, so its blocks never count as lost. It is read again, and if that fails too, its blocks are
written to a new object from their other copies. Until then, it stays among the target's observations.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.ids import BlockId, Buffer
from capsa.core.messages import LIST_MAX
from capsa.core.targets.layout import prefix_of
from capsa.errors import CapsaError
from capsa.node.context import Component, NodeContext
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.observations import TargetObservations
from capsa.node.targets.progress import Progress
from capsa.stores.bucket.base import timeout_error
from capsa.stores.targets.store import TargetStore

_RETRIED_MAX: Final = 4
"""How many objects an ordinary update reads again. Each failed read takes seconds, and a check retries all objects."""


class UnreadableObjects(Component):
    """Retries and replaces the unreadable objects of a target. Callers must hold the target's write lock.

    `fetch` returns a block from any copy that is within reach, or None.
    """

    def __init__(
        self,
        context: NodeContext,
        observations: TargetObservations,
        fetch: Callable[[BlockId], Awaitable[Buffer | None]],
    ) -> None:
        super().__init__(context)
        self._observations = observations
        self._fetch = fetch

    async def settle(
        self, connection: TargetConnection, store: TargetStore, prefix: str, progress: Progress, *, check: bool
    ) -> None:
        """Read the unreadable objects of the store in the folder `prefix` again, and replace those that still fail.

        Raises `BucketError` if the server does not answer.
        """
        target, failing = connection.id, [f"{prefix}/{name}" for name in await store.failing_objects()]
        await self._observations.note_unreadable(target, failing)
        noted = [path for path in self._observations.of(target).unreadable if prefix_of(path) == prefix]
        paths = list(dict.fromkeys((*noted, *failing)))
        for path in paths if check else paths[:_RETRIED_MAX]:
            name = path.removeprefix(f"{prefix}/")
            error = await store.read_again(name)
            if error is not None and await self._replace(target, store, name, error, progress):
                error = None
            if check and error is not None:
                progress.read_error = error
            await self._observations.note_retried(target, path, is_settled=error is None)

    async def forget_other_stores(self, target: str, prefixes: Sequence[str]) -> None:
        """End the observations of objects outside the folders `prefixes`, which this computer no longer relies on."""
        for path in self._observations.of(target).unreadable:
            if prefix_of(path) not in prefixes:
                await self._observations.note_retried(target, path, is_settled=True)

    async def _replace(self, target: str, store: TargetStore, name: str, error: CapsaError, progress: Progress) -> bool:
        # A timeout may be due to a slow connection, over which the same data should not be uploaded again.
        if store.is_read_only or error.message == timeout_error().message:
            return False
        blocks = await store.blocks_in(name)
        copies = await self._find_copies(target, blocks)
        if blocks and not copies:
            return False
        await self._observations.note_damage(target)
        progress.repaired += len(copies)
        progress.copied += sum(map(len, copies.values()))
        return await store.replace_object(name, copies)

    async def _find_copies(self, target: str, blocks: Sequence[BlockId]) -> dict[BlockId, Buffer]:
        """Fetch the blocks that have another copy. A search for the others would only end at the unreadable object."""
        found, segments = dict[BlockId, Buffer](), self._storage.segments
        for some in batched(blocks, LIST_MAX):
            candidates = {*await segments.present(some), *await segments.covered(some, self._config.owner)}
            candidates.difference_update(await self._storage.tier.only_on(target, some))
            for block in sorted(candidates):
                if (data := await self._fetch(block)) is not None:
                    found[block] = data
        return found
