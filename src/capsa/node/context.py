"""The dependencies that all components of a node share. Components receive each other as explicit arguments."""

from __future__ import annotations

import logging
from collections.abc import Callable

from msgspec import Struct

from capsa.core.encoding import decode, encode
from capsa.errors import FormatError
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.runtime import Clock, Entropy, Lane, Workers

_log = logging.getLogger(__name__)


class NodeContext(Struct, frozen=True):
    """A node's settings, its open storage, and its threads, time and randomness."""

    config: NodeConfig
    storage: Storage
    workers: Workers
    clock: Clock
    entropy: Entropy


class Component:
    """The base of a node's components, which have the context's fields as their own attributes."""

    def __init__(self, context: NodeContext) -> None:
        self._config = context.config
        self._timing = context.config.timing
        self._storage = context.storage
        self._state = context.storage.state
        self._workers = context.workers
        self._clock = context.clock
        self._entropy = context.entropy

    async def _on_disk[**P, R](self, job: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a blocking function in the disk worker thread. All access to `state.db` must go through that thread."""
        return await self._workers.run(Lane.DISK, job, *args, **kwargs)

    async def _load_value[R](self, key: str, kind: type[R], *, size_max: int) -> R | None:
        """Return the value that `_save_value` stored under a key; None if there is none, or it cannot be decoded."""
        stored = await self._on_disk(self._state.value, key)
        try:
            return decode(kind, stored, size_max=size_max, grown=True) if stored else None
        except FormatError:
            _log.warning("The value '%s' in state.db is damaged, and is ignored.", key)
            return None

    async def _save_value(self, key: str, value: Struct) -> None:
        """Store a value in `state.db`, durably; raises `NoSpaceError` or `DiskError`."""
        await self._on_disk(self._state.set_value, key, encode(value))
