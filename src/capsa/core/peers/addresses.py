"""Remember at which addresses each node answered, those of its older records too, and forget those that went stale.

Only an address at which a node has proven its identity to this one gets here: what others claim adds none.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.ids import NodeId
from capsa.core.members.statements import ADDRESS_LENGTH_MAX, Address
from capsa.core.messages import Count, Id

ADDRESSES_A_NODE_MAX: Final = 8
ADDRESSES_MAX: Final = 4096
"""The maximum number of remembered addresses of all nodes. The least recently working are dropped first."""
FAILED_DAYS_MAX: Final = 90
"""The number of days with failed connections after which an address is forgotten.

Days are counted one by one, since the clock may jump, and this computer may have been off.
"""
_DAY_SECONDS: Final = 86400


def share_limit(groups: Sequence[Sequence[str]], count_max: int) -> list[tuple[str, ...]]:
    """Shorten groups of addresses to `count_max` in all, so that none gets a second address while another has none.

    Each group keeps its first addresses. If the groups cannot get equally many, the earlier ones get one more.
    """
    places = sorted((rank, index) for index, group in enumerate(groups) for rank in range(len(group)))
    counts = Counter(index for _, index in places[:count_max])
    return [tuple(group[: counts[index]]) for index, group in enumerate(groups)]


class KnownAddress(Struct, frozen=True, array_like=True):
    """An address at which a node has answered, and its failures since then."""

    node: Id
    address: Address
    worked: Count
    """The Unix time at which the node last answered at this address."""
    failed_days: Count = 0
    failed: Count = 0
    """The Unix time of the last failed connection to this address that was counted. At most one counts per day."""


class Addresses(Struct, frozen=True, array_like=True):
    """The stored form of the address book: all remembered addresses of other nodes."""

    known: Annotated[tuple[KnownAddress, ...], Meta(max_length=ADDRESSES_MAX)] = ()


class AddressBook:
    """Remembers the addresses at which each node has answered.

    Methods that change the book return whether it should be saved. Times are Unix times.
    """

    def __init__(self, known: Iterable[KnownAddress] = ()) -> None:
        self._known: dict[NodeId, dict[str, KnownAddress]] = {}
        """Each node's addresses in the order in which they last worked, which is safer than a clock that may jump."""
        self._count = 0
        for one in known:
            self._put(one)

    def __len__(self) -> int:
        return self._count

    def all(self) -> Addresses:
        """Return all addresses, to be stored."""
        return Addresses(tuple(one for addresses in self._known.values() for one in addresses.values()))

    def of(self, node: NodeId) -> list[str]:
        """Return the addresses at which a node answered, the one that worked last first."""
        return list(reversed(self._known.get(node, {})))

    def worked(self, node: NodeId, address: str, now: float) -> bool:
        """Record that a node proved its identity at an address, unless that is overlong. Return whether to save."""
        if len(address) > ADDRESS_LENGTH_MAX:
            return False
        before = self._known.get(node, {}).get(address)
        self._put(KnownAddress(node, address, max(0, int(now))))
        return before is None or before.failed_days > 0 or abs(now - before.worked) >= _DAY_SECONDS

    def failed(self, node: NodeId, address: str, now: float) -> bool:
        """Record that an address did not answer while this computer was online. Return whether to save the book."""
        one = self._known.get(node, {}).get(address)
        if one is None or (one.failed_days and abs(now - one.failed) < _DAY_SECONDS):
            return False
        if one.failed_days + 1 >= FAILED_DAYS_MAX:
            return self.forget(node, address)
        self._known[node][address] = replace(one, failed_days=one.failed_days + 1, failed=max(0, int(now)))
        return True

    def forget(self, node: NodeId, address: str) -> bool:
        """Forget an address of a node, as when another node answers there. Return whether the address was known."""
        known = self._known.get(node, {})
        if known.pop(address, None) is None:
            return False
        self._count -= 1
        if not known:
            del self._known[node]
        return True

    def _put(self, one: KnownAddress) -> None:
        node = NodeId(one.node)
        known = self._known.setdefault(node, {})
        self._count += known.pop(one.address, None) is None
        known[one.address] = one
        if len(known) > ADDRESSES_A_NODE_MAX:
            self.forget(node, next(iter(known)))
        elif self._count > ADDRESSES_MAX:
            others = (each for known in self._known.values() for each in known.values() if each is not one)
            oldest = min(others, key=lambda each: (each.worked, each.node, each.address))
            self.forget(NodeId(oldest.node), oldest.address)
