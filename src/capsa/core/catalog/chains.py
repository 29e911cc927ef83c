"""Recover from a fork in a computer's chain of catalog heads, by merging both branches under a new device id.

A chain forks if a data directory was copied, or if it was restored from an old backup and signed heads while no member
was reachable. Each computer that notices this starts a new *chain*, under the id of a device that runs no node. Its
catalog merges both branches (`capsa.client.commit.forks`). When the result is safe on other nodes, the old chain is
closed by two empty heads with the highest sequence numbers. Their bytes are the same whoever signs them, so two copies
may do this at the same time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.catalog.heads import Head, make_head
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.members.features import FEATURES
from capsa.core.members.statements import CHAIN_NAME, certify, sign_features
from capsa.core.messages import Blob, Blobs, Count, Id, Ids, Message
from capsa.core.signatures import encode_signed

CLOSED: Final = 2**62
"""The lowest sequence number of a catalog head that closes its chain. Older nodes treat such a head as ordinary."""
BRANCHES_MAX: Final = 16
"""The maximum number of branch tips that a computer remembers of its forked chain of catalog heads."""


def new_chain(
    keys: OwnerKeys, network: NetworkId, home: NodeId, seed: bytes, created: int
) -> tuple[NodeId, tuple[bytes, ...]]:
    """Create a virtual device for a new chain of catalog heads. Return its id and the statements that certify it.

    The device's key, made from the random `seed`, signs only these statements, because the owner signs the heads. So
    the key is discarded, and nobody can run a node with it. The device claims to read all formats, since nodes of capsa
    0.1.0 wait for each device. `home` is the computer that writes the chain; the device counts as revoked when that
    computer is.
    """
    key = DeviceKey(seed)
    statements = (
        certify(keys.signing, key, network, created=created, name=CHAIN_NAME),
        sign_features(key, network, names=FEATURES, created=created, home=home),
    )
    return key.node, tuple(map(encode_signed, statements))


def first_number(device: NodeId) -> int:
    """Return the sequence number after which the catalog heads of a new chain start.

    Entry ids still contain the id of the real node, which has their files. Since each chain has its own range of
    numbers, two copies of a data directory no longer generate the same entry id.
    """
    return int.from_bytes(device[:6], "big")


def closing_heads(keys: OwnerKeys, network: NetworkId, device: NodeId) -> tuple[Head, Head]:
    """Sign the two empty catalog heads that close a device's chain.

    The second marks the first as fully replicated, so that members discard all earlier heads.
    """
    first = _empty_head(keys, network, device, None)
    return first, _empty_head(keys, network, device, first)


def _empty_head(keys: OwnerKeys, network: NetworkId, device: NodeId, previous: Head | None) -> Head:
    ref = None if previous is None else previous.ref
    return make_head(
        keys,
        network,
        device=device,
        sequence=CLOSED if previous is None else CLOSED + 1,
        lamport=0,
        previous=ref,
        root=None,
        entries=0,
        complete=ref,
        seen={},
        created=0,
    )


def is_closed(head: Head) -> bool:
    """Whether a catalog head closes its chain, or was signed after the closing by an older capsa that ignores it."""
    return head.sequence >= CLOSED


class OwnChain(Struct, frozen=True):
    """The state of the chain of catalog heads that this computer writes, including branches that are not merged yet."""

    device: NodeId
    statements: tuple[bytes, ...] = ()
    """The signed statements that certify the chain's device, if that is a virtual device created after a fork."""
    tip: Head | None = None
    """The catalog head that this computer signed last."""
    others: tuple[Head, ...] = ()
    """The heads of other branches of this chain, whose entries may still be missing from the local catalog."""
    ended: tuple[NodeId, ...] = ()
    """The chains that this computer has abandoned after a fork, but not closed yet."""
    left: tuple[Head, ...] = ()
    """The catalog heads of abandoned chains whose entries must still be merged."""
    since: int = 0
    """The sequence number up to which an unknown head may be this computer's own, and so is no sign of a fork."""
    joined: int = 0
    """The Unix time at which this computer last finished merging a fork; 0 for never."""

    def hear(self, heads: Iterable[Head]) -> OwnChain:
        """Return the state after receiving catalog heads that were signed elsewhere, which may reveal a fork."""
        news = [head for head in heads if not is_closed(head)]
        own = [head for head in news if head.device == self.device and head.sequence > self.since]
        left = [head for head in news if head.device in self.ended]
        tips = () if self.tip is None else (self.tip,)
        others = [head for head in _branch_heads((*self.others, *own, *tips)) if head != self.tip]
        return replace(self, others=tuple(others), left=_branch_heads((*self.left, *left)) if left else self.left)

    def publish(self, head: Head, has: Callable[[Head], bool]) -> OwnChain:
        """Return the state after this computer has signed a new catalog head.

        `has` tells whether the new catalog contains all entries of another head. Such heads are no longer tracked.
        """
        before = (*self.others, *(() if self.tip is None else (self.tip,)))
        merged = [one for one in (*before, *self.left) if one.digest == head.previous or has(one)]
        done = {ref for one in merged for ref in (one.ref, one.complete)}
        others = [one for one in before if one.ref not in done]
        left = [one for one in self.left if one.ref not in done]
        return replace(self, tip=head, others=_branch_heads(others), left=tuple(left))

    def move(self, device: NodeId, statements: tuple[bytes, ...]) -> OwnChain:
        """Return the state after this computer has left its forked chain for a new chain with this device id."""
        tips = () if self.tip is None else (self.tip,)
        return OwnChain(
            device,
            statements,
            ended=(*self.ended, self.device),
            left=_branch_heads((*self.left, *self.others, *tips)),
            joined=self.joined,
        )

    def close(self, devices: Collection[NodeId], now: int) -> OwnChain:
        """Return the state after the closing heads of the given abandoned chains were published."""
        ended = tuple(device for device in self.ended if device not in devices)
        left = tuple(head for head in self.left if head.device not in devices)
        return replace(self, ended=ended, left=left, joined=now)

    @property
    def unsettled(self) -> bool:
        """Whether a fork is unresolved: a branch may have unmerged entries, or an abandoned chain is not closed yet."""
        return bool(self.others or self.ended)

    @property
    def branches(self) -> tuple[Head, ...]:
        """Return the heads of all known branches, whose catalogs may have entries that the newest heads lack."""
        return (*(() if self.tip is None else (self.tip,)), *self.others, *self.left)


def leaves(heads: Iterable[Head]) -> list[Head]:
    """Return the branch tips, which are the catalog heads without a child: newest first, at most `BRANCHES_MAX`."""
    known = {head.digest: head for head in heads}
    named = {head.previous for head in known.values()}
    tips = [head for digest, head in known.items() if digest not in named]
    return sorted(tips, key=lambda head: (head.sequence, head.digest), reverse=True)[:BRANCHES_MAX]


def _branch_heads(heads: Sequence[Head]) -> tuple[Head, ...]:
    """Return the branch tips among the catalog heads, followed by their last fully replicated ancestors.

    The ancestors are a fallback: a tip's pages may have existed only on an overwritten disk, for example if all holders
    were full.
    """
    tips = leaves(heads)
    named = {tip.complete for tip in tips}
    return tuple(dict.fromkeys((*tips, *(head for head in heads if head.ref in named))))


class TellChain(Message, frozen=True, array_like=True):
    """Ask the local node which chain of catalog heads this computer writes. The reply is `ChainReply`."""

    code = 225


class ChainReply(Message, frozen=True, array_like=True):
    """The reply to `TellChain`: the device id under which this computer signs its catalog heads."""

    code = 226
    device: Id
    ended: Ids = ()
    """The chains that this computer has abandoned after a fork, but not closed yet."""
    joined: Count = 0
    """The Unix time at which this computer last finished merging a fork; 0 for never."""


class ChangeChain(Message, frozen=True, array_like=True):
    """Tell the local node to switch to a new chain of catalog heads after a fork, or to close abandoned chains.

    The sender must hold the head lock. The reply is `Done`, once the change is durable.
    """

    code = 227
    device: Annotated[bytes, Meta(max_length=32)] = b""
    statements: Annotated[tuple[Blob, ...], Meta(max_length=2)] = ()
    """The signed statements that certify the new chain's device."""
    ends: Blobs = ()
    """The signed catalog heads that close the abandoned chains."""


class StoredChain(msgspec.Struct, frozen=True, array_like=True):
    """The serialized form of `OwnChain`, as it is stored in `state.db`."""

    device: Id
    statements: tuple[bytes, ...]
    tip: bytes
    others: tuple[bytes, ...]
    ended: tuple[Id, ...]
    left: tuple[bytes, ...]
    since: Count
    joined: Count

    @classmethod
    def of(cls, own: OwnChain) -> StoredChain:
        """Convert a chain's state to the form in which it is stored."""
        return cls(
            own.device,
            own.statements,
            b"" if own.tip is None else own.tip.signed,
            tuple(head.signed for head in own.others),
            own.ended,
            tuple(head.signed for head in own.left),
            own.since,
            own.joined,
        )

    def open(self, network: NetworkId) -> OwnChain:
        """Convert the stored form back to an `OwnChain`. Raises the errors of `Head.parse`."""
        return OwnChain(
            NodeId(self.device),
            self.statements,
            Head.parse(self.tip, network) if self.tip else None,
            tuple(Head.parse(head, network) for head in self.others),
            tuple(map(NodeId, self.ended)),
            tuple(Head.parse(head, network) for head in self.left),
            self.since,
            self.joined,
        )
