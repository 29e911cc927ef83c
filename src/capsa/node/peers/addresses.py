"""Store in `state.db` the addresses at which other nodes answered, so that they are found again after a restart."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from capsa.core.encoding import decode, encode
from capsa.core.peers.addresses import AddressBook, Addresses
from capsa.errors import DiskError, FormatError, NoSpaceError
from capsa.net.addresses import AddressMemory
from capsa.node.context import Component, NodeContext

_ADDRESSES: Final = "addresses"
_SIZE_MAX: Final = 8 * 1024 * 1024
_log = logging.getLogger(__name__)


class AddressBookStore(Component):
    """Saves and restores the connection pool's record of the addresses at which other nodes have answered."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._changed = asyncio.Event()
        self.memory = AddressMemory(self._clock.now, self._changed.set)

    async def open(self) -> None:
        """Load the saved address book, or start with an empty one if it is invalid."""
        stored = await self._on_disk(self._state.value, _ADDRESSES)
        try:
            known = decode(Addresses, stored or encode(Addresses()), size_max=_SIZE_MAX, grows=True).known
        except FormatError:
            _log.warning("ignored invalid addresses in state.db")
            known = ()
        self.memory.book = AddressBook(known)

    async def run(self) -> None:
        """Save the address book after changes, at a limited rate and at shutdown, until cancelled."""
        try:
            while True:
                await self._changed.wait()
                await self._store()
                await asyncio.sleep(self._timing.announce)
        finally:
            if self._changed.is_set():
                await self._store()

    async def _store(self) -> None:
        self._changed.clear()
        try:
            await self._save_value(_ADDRESSES, self.memory.book.all())
        except (NoSpaceError, DiskError) as error:
            # The addresses stay in memory, and are saved with the next change.
            _log.warning("could not store the addresses of other nodes: %s", error.message)
        except asyncio.CancelledError:
            # The write may not have happened, so it is repeated at shutdown.
            self._changed.set()
            raise
