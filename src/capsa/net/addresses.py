"""Record which addresses of other nodes have worked or failed, in the address book of `capsa.core.peers.addresses`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

from capsa.core.ids import NodeId
from capsa.core.peers.addresses import AddressBook
from capsa.core.peers.relays import is_relayed
from capsa.errors import NotMemberError, RefusedError, UnreachableError


class OwnAddressError(RefusedError):
    """The node at an address has our own device key."""


class OtherNodeError(NotMemberError):
    """The node that answers at an address is not the expected one."""

    member: NodeId | None = None
    """The node that has answered instead, if it is a member's."""


def _no_time() -> float:
    return 0.0


class AddressMemory:
    """The address book of a running node, which remembers where other nodes have answered.

    `now` returns the Unix time. `on_change` is called whenever the book has changed and should be saved.
    """

    def __init__(self, now: Callable[[], float] = _no_time, on_change: Callable[[], None] = lambda: None) -> None:
        self.book = AddressBook()
        self._now = now
        self._on_change = on_change

    def last(self, node: NodeId) -> str | None:
        """Return the address at which a node answered last."""
        return next(iter(self.book.of(node)), None)

    def former(self, node: NodeId, addresses: Collection[str]) -> list[str]:
        """Return the addresses at which a node has answered before, except for those in `addresses`."""
        return [address for address in self.book.of(node) if address not in addresses]

    def worked(self, node: NodeId, address: str) -> None:
        """Record that a node has answered at an address.

        Relay addresses are skipped, as they are looked up each time.
        """
        if not is_relayed(address):
            self._note(changed=self.book.worked(node, address, self._now()))

    @contextmanager
    def trying(self, node: NodeId, address: str, *, online: bool) -> Iterator[None]:
        """Record in the address book how the dial in the body has failed.

        An address at which another node answers is forgotten. If that node is a member's, the address is remembered
        for it instead, so that hosts which have got each other's addresses still find each other. An unreachable
        address is marked as failed, unless `online` is False, which means that this computer reaches nobody at all.
        """
        try:
            yield
        except (OtherNodeError, OwnAddressError) as error:
            self._note(changed=self.book.forget(node, address))
            if isinstance(error, OtherNodeError) and error.member is not None:
                self.worked(error.member, address)
            raise
        except UnreachableError:
            self._note(changed=online and self.book.failed(node, address, self._now()))
            raise

    def _note(self, *, changed: bool) -> None:
        if changed:
            self._on_change()
