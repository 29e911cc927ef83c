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
from capsa.core.messages import Blob, Blobs, Count, Done, Id, Ids, Message, Request
from capsa.core.signatures import encode_signed

CLOSED: Final = 2**62
"""The sequence number from which a catalog head (signed root pointer) marks the end of a forked history."""
BRANCHES_MAX: Final = 16
"""The maximum number of branch tips that a computer remembers of its forked chain of catalog heads."""


def new_chain(
    keys: OwnerKeys, network: NetworkId, home: NodeId, seed: bytes, created: int
) -> tuple[NodeId, tuple[bytes, ...]]:
    """Create a virtual device for a new chain of catalog heads. Return its id and the statements that certify it.

    The device's key, made from the random `seed`, signs only these statements, because the owner signs the heads. So
    the key is discarded, and nobody can run a node with it. The device claims to read all formats, since the previous
    release waits for each device. `home` is the computer that writes the chain; the device counts as revoked when that
    computer is.
    """
    key = DeviceKey(seed)
    statements = (
        certify(keys.signing, key, network, created=created, name=CHAIN_NAME),
        sign_features(key, network, names=FEATURES, created=created, home=home),
    )
    return key.node, tuple(map(encode_signed, statements))


def first_number(device: NodeId) -> int:
    """Derive from a device id the sequence number after which its catalog history, begun after a fork, starts.

    Entry ids still contain the id of the real node, which has their files. Since each chain has its own range of
    numbers, two copies of a data directory no longer generate the same entry id.
    """
    return int.from_bytes(device[:6], "big")


def closing_heads(keys: OwnerKeys, network: NetworkId, device: NodeId) -> tuple[Head, Head]:
    """Sign the two empty catalog heads (root pointers) that mark a device's forked catalog history as ended.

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
    """Whether a catalog head (signed root pointer) marks its history as ended after a fork.

    This is also true of later heads from an older capsa that ignores the ending.
    """
    return head.sequence >= CLOSED


class OwnChain(Struct, frozen=True):
    """Tracks the history of this computer's catalog, in order to detect forks and merge their branches.

    The history is a chain of heads, the signed pointers to each state of the catalog. It can fork if the data directory
    is copied or rolled back.
    """

    device: NodeId
    statements: tuple[bytes, ...] = ()
    """The signed membership records that certify `device`, if that id was created to continue a forked catalog."""
    tip: Head | None = None
    """The catalog head that this computer signed last."""
    others: tuple[Head, ...] = ()
    """The heads of the branches that forked from this computer's catalog history, and may have unmerged entries."""
    ended: tuple[NodeId, ...] = ()
    """The device ids of the catalog histories that this computer abandoned after a fork, and has yet to close."""
    left: tuple[Head, ...] = ()
    """The heads of the catalog histories that were abandoned after a fork, whose entries must still be merged."""
    since: int = 0
    """The sequence number up to which unknown catalog heads are no sign that the catalog's history has forked.

    This computer may have signed them itself.
    """
    joined: int = 0
    """The Unix time at which this computer last finished merging a fork of its catalog's history; 0 for never."""

    def hear(self, heads: Iterable[Head]) -> OwnChain:
        """Return the state with any forks of this computer's catalog history that the received heads reveal.

        `heads` are root pointers of catalogs that were signed elsewhere, perhaps by a copy of this data directory.
        """
        news = [head for head in heads if not is_closed(head)]
        own = [head for head in news if head.device == self.device and head.sequence > self.since]
        left = [head for head in news if head.device in self.ended]
        tips = () if self.tip is None else (self.tip,)
        others = [head for head in _branch_heads((*self.others, *own, *tips)) if head != self.tip]
        return replace(self, others=tuple(others), left=_branch_heads((*self.left, *left)) if left else self.left)

    def publish(self, head: Head, has: Callable[[Head], bool]) -> OwnChain:
        """Return the state after this computer has committed its catalog, with `head` as the tip of its history.

        `has` tells whether the new catalog contains all entries of another head. Such heads are no longer tracked.
        """
        before = (*self.others, *(() if self.tip is None else (self.tip,)))
        merged = [one for one in (*before, *self.left) if one.digest == head.previous or has(one)]
        done = {ref for one in merged for ref in (one.ref, one.complete)}
        others = [one for one in before if one.ref not in done]
        left = [one for one in self.left if one.ref not in done]
        return replace(self, tip=head, others=_branch_heads(others), left=tuple(left))

    def move(self, device: NodeId, statements: tuple[bytes, ...]) -> OwnChain:
        """Return the state after this computer has abandoned its forked catalog history for a new history.

        `device` is the new history's device id, which `statements` certify. The old branches are remembered for
        merging.
        """
        tips = () if self.tip is None else (self.tip,)
        return OwnChain(
            device,
            statements,
            ended=(*self.ended, self.device),
            left=_branch_heads((*self.left, *self.others, *tips)),
            joined=self.joined,
        )

    def close(self, devices: Collection[NodeId], now: int) -> OwnChain:
        """Return the state after a fork of the catalog is resolved, without the abandoned histories of `devices`.

        Call this once the heads that mark these histories as ended were published.
        """
        ended = tuple(device for device in self.ended if device not in devices)
        left = tuple(head for head in self.left if head.device not in devices)
        return replace(self, ended=ended, left=left, joined=now)

    @property
    def unsettled(self) -> bool:
        """Whether a fork of this computer's catalog history is unresolved.

        It is while a branch may have unmerged entries, or an abandoned history is not marked as ended yet.
        """
        return bool(self.others or self.ended)

    @property
    def branches(self) -> tuple[Head, ...]:
        """Return the heads of all known branches of this computer's catalog history.

        Their catalogs may have entries that the newest heads lack.
        """
        return (*(() if self.tip is None else (self.tip,)), *self.others, *self.left)


def leaves(heads: Iterable[Head]) -> list[Head]:
    """Return the branch tips of a catalog's history: heads without a child, newest first, at most `BRANCHES_MAX`."""
    known = {head.digest: head for head in heads}
    named = {head.previous for head in known.values()}
    tips = [head for digest, head in known.items() if digest not in named]
    return sorted(tips, key=lambda head: (head.sequence, head.digest), reverse=True)[:BRANCHES_MAX]


def _branch_heads(heads: Sequence[Head]) -> tuple[Head, ...]:
    """Select the heads to remember of a forked catalog: the branch tips, then their last fully replicated ancestors.

    The ancestors are a fallback: a tip's pages may have existed only on an overwritten disk, for example if all holders
    were full.
    """
    tips = leaves(heads)
    named = {tip.complete for tip in tips}
    return tuple(dict.fromkeys((*tips, *(head for head in heads if head.ref in named))))


class TellChain(Request["ChainReply"], frozen=True, array_like=True):
    """Ask the local node for the device id under which this computer publishes its catalog.

    That id changes after the catalog's history has forked.
    """

    code = 225


class ChainReply(Message, frozen=True, array_like=True):
    """The local node's reply to `TellChain`: the device id under which this computer publishes its catalog."""

    code = 226
    device: Id
    ended: Ids = ()
    """The device ids of the catalog histories that this computer abandoned after a fork, and has yet to close."""
    joined: Count = 0
    """The Unix time at which this computer last finished merging a fork of its catalog's history; 0 for never."""


class ChangeChain(Request[Done], frozen=True, array_like=True):
    """Tell the local node to switch to a new chain of catalog heads after a fork, or to close abandoned chains.

    The sender must hold the head lock. The reply is `Done`, once the change is durable.
    """

    code = 227
    device: Annotated[bytes, Meta(max_length=32)] = b""
    statements: Annotated[tuple[Blob, ...], Meta(max_length=2)] = ()
    """The signed membership records that certify the new device id under which the catalog continues."""
    ends: Blobs = ()
    """The signed, empty catalog heads to publish, which mark the histories abandoned after a fork as ended."""


class StoredChain(msgspec.Struct, frozen=True, array_like=True):
    """The state of this computer's catalog history and its forks (`OwnChain`), serialized for `state.db`."""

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
        """Convert the state of this computer's catalog history to the form that is saved in `state.db`."""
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
        """Parse the saved state of this computer's catalog history. Raises the errors of `Head.parse`."""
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
