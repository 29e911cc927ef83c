"""Decide how a home goes on when its chain of heads has forked: under a new device key, with all that either side has.

Two copies of a home, or one that was put back from an old backup and signed heads while no member could be reached,
continue one chain in two ways. Each home that finds this out takes a fresh *chain*: a device that runs no node. Its
catalog takes in both sides (`capsa.client.commit.forks`). When that is safe on other nodes, the old chain is closed by
two empty heads with the highest numbers. Their bytes are the same whoever signs them, so two copies may do so at once.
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
from capsa.core.members.statements import CHAIN_NAME, certify, say_features
from capsa.core.messages import Blob, Blobs, Count, Id, Ids, Message
from capsa.core.signatures import encode_signed

CLOSED: Final = 2**62
"""Heads from this number on say that a chain has ended. Older nodes accept them as they do any others."""
BRANCHES_MAX: Final = 16
"""Heads beside the newest one that a home remembers of its chain."""


def new_chain(
    keys: OwnerKeys, network: NetworkId, home: NodeId, seed: bytes, created: int
) -> tuple[NodeId, tuple[bytes, ...]]:
    """Return a new device that only heads name, and the statements that make it the owner's.

    Its key, from the random `seed`, is needed for these alone: heads are signed by the owner. So nothing keeps it, and
    nobody can run a node with it. It claims to read all formats, since nodes of capsa 0.1.0 wait for each device.
    It names the computer that writes it, its `home`, and counts as revoked with that computer.
    """
    key = DeviceKey(seed)
    statements = (
        certify(keys.signing, key, network, created=created, name=CHAIN_NAME),
        say_features(key, network, names=FEATURES, created=created, home=home),
    )
    return key.node, tuple(map(encode_signed, statements))


def first_number(device: NodeId) -> int:
    """Return the number that the heads of a new chain begin behind.

    Entries are still named after the home's node, which has their files. Since each chain has numbers of its own, two
    copies of a home never give one name twice again.
    """
    return int.from_bytes(device[:6], "big")


def closing_heads(keys: OwnerKeys, network: NetworkId, device: NodeId) -> tuple[Head, Head]:
    """Sign the end of a chain. The second head names the first as complete, so that members forget all before."""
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
    """Whether a head ends its chain, or was signed after that by a capsa that does not know of such ends."""
    return head.sequence >= CLOSED


class OwnChain(Struct, frozen=True):
    """The chain that a home signs, and what else was signed in its name.

    `tip` is the head that this home signed last; `others` are heads of the chain that this home did not sign, as far as
    it is not known that its catalog has all of theirs. `ended` are chains that it signed before, and that are not
    closed yet; `left` their heads, whose entries it still takes over. Heads up to number `since` may be forgotten ones
    of its own. `joined` is when it last closed a chain, in Unix seconds; 0 for never.
    """

    device: NodeId
    statements: tuple[bytes, ...] = ()
    tip: Head | None = None
    others: tuple[Head, ...] = ()
    ended: tuple[NodeId, ...] = ()
    left: tuple[Head, ...] = ()
    since: int = 0
    joined: int = 0

    def hear(self, heads: Iterable[Head]) -> OwnChain:
        """Return the state after another node passed on heads that this home did not sign."""
        news = [head for head in heads if not is_closed(head)]
        own = [head for head in news if head.device == self.device and head.sequence > self.since]
        left = [head for head in news if head.device in self.ended]
        tips = () if self.tip is None else (self.tip,)
        others = [head for head in _branch_heads((*self.others, *own, *tips)) if head != self.tip]
        return replace(self, others=tuple(others), left=_branch_heads((*self.left, *left)) if left else self.left)

    def publish(self, head: Head, has: Callable[[Head], bool]) -> OwnChain:
        """Return the state after this home's next head, whose catalog `has` all of some other heads' catalogs."""
        before = (*self.others, *(() if self.tip is None else (self.tip,)))
        merged = [one for one in (*before, *self.left) if one.digest == head.previous or has(one)]
        done = {ref for one in merged for ref in (one.ref, one.complete)}
        others = [one for one in before if one.ref not in done]
        left = [one for one in self.left if one.ref not in done]
        return replace(self, tip=head, others=_branch_heads(others), left=tuple(left))

    def move(self, device: NodeId, statements: tuple[bytes, ...]) -> OwnChain:
        """Return the state after this home took a new chain, since its own has forked."""
        tips = () if self.tip is None else (self.tip,)
        return OwnChain(
            device,
            statements,
            ended=(*self.ended, self.device),
            left=_branch_heads((*self.left, *self.others, *tips)),
            joined=self.joined,
        )

    def close(self, devices: Collection[NodeId], now: int) -> OwnChain:
        """Return the state after the ends of these chains were published."""
        ended = tuple(device for device in self.ended if device not in devices)
        left = tuple(head for head in self.left if head.device not in devices)
        return replace(self, ended=ended, left=left, joined=now)

    @property
    def unsettled(self) -> bool:
        """Whether there may be entries that this home's catalog lacks, or its old chain is still to be closed."""
        return bool(self.others or self.ended)

    @property
    def branches(self) -> tuple[Head, ...]:
        """Return the heads whose catalogs may have entries that no newest head has."""
        return (*(() if self.tip is None else (self.tip,)), *self.others, *self.left)


def leaves(heads: Iterable[Head]) -> list[Head]:
    """Return those heads that no other one builds on, the highest numbers first, at most `BRANCHES_MAX`."""
    known = {head.digest: head for head in heads}
    named = {head.previous for head in known.values()}
    tips = [head for digest, head in known.items() if digest not in named]
    return sorted(tips, key=lambda head: (head.sequence, head.digest), reverse=True)[:BRANCHES_MAX]


def _branch_heads(heads: Sequence[Head]) -> tuple[Head, ...]:
    """Return the `leaves`, then the complete heads that these name.

    The pages of a leaf may have been on an overwritten disk alone, as when all holders were full.
    """
    tips = leaves(heads)
    named = {tip.complete for tip in tips}
    return tuple(dict.fromkeys((*tips, *(head for head in heads if head.ref in named))))


class TellChain(Message, frozen=True, array_like=True):
    """Ask which chain this home signs. The reply is `ChainReply`."""

    code = 225


class ChainReply(Message, frozen=True, array_like=True):
    """The `device` whose heads this home signs, the chains that it has `ended`, and when it last joined two."""

    code = 226
    device: Id
    ended: Ids = ()
    joined: Count = 0


class ChangeChain(Message, frozen=True, array_like=True):
    """Sign the heads of a new `device` from now on, which these statements certify; or publish the ends of old chains.

    The command must hold the head lock. The reply is `Done`, once that is durable.
    """

    code = 227
    device: Annotated[bytes, Meta(max_length=32)] = b""
    statements: Annotated[tuple[Blob, ...], Meta(max_length=2)] = ()
    ends: Blobs = ()


class KeptChain(msgspec.Struct, frozen=True, array_like=True):
    """An `OwnChain` as it lies in `state.db`."""

    device: Id
    statements: tuple[bytes, ...]
    tip: bytes
    others: tuple[bytes, ...]
    ended: tuple[Id, ...]
    left: tuple[bytes, ...]
    since: Count
    joined: Count

    @classmethod
    def of(cls, own: OwnChain) -> KeptChain:
        """Return what is to be kept."""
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
        """Return what was kept; raises as `Head.parse`."""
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
