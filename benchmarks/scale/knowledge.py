"""What machines know of their network, shared by all that know the same: each value is made and verified once."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.copies.placement import Candidate, NodeRankings, picks
from capsa.core.gossip.sync import Gossip
from capsa.core.gossip.values import Record, Value, read_value
from capsa.core.ids import NodeId, OwnerId
from capsa.core.keys import DeviceKey, Ed25519Key
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    NodeRecord,
    admit,
    certify,
    digest,
    found,
    invite,
    join,
    network_id,
    record,
    sign_features,
)
from capsa.core.messages import Message, Sync
from capsa.core.signatures import Signed, encode_signed
from capsa.core.wire.envelope import Codec, Type

COPIES: Final = 3
OVERHEAD: Final = 4 + 2 + 16
"""Bytes of a frame and a record around a message (docs/specifications/protocol.md)."""
_NOW: Final = 1_800_000_000
_INVITED_EACH: Final = 3
_GROUPS: Final = range(0, 65536, 4096)
_ROUNDS: Final = 4

_codec = Codec(())


def size_of(message: Message) -> int:
    """Return the bytes that a message takes on the wire, without those of TCP and IP."""
    return len(_codec.encode(Type.REQUEST, 1, message, 0)) + OVERHEAD


class Member:
    """A person with one node; `number` tells all the keys. Number 0 founds the network."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.owner_key = Ed25519Key(blake3(b"owner %d" % number).digest())
        self.device = DeviceKey(blake3(b"device %d" % number).digest())
        self.node: NodeId = self.device.node
        self.owner = OwnerId(self.owner_key.public)


class Talk(Struct, frozen=True):
    """An exchange of lists: the bytes of each message, those of the one that asks first, and what each side learns."""

    sizes: tuple[int, ...]
    asker_learns: tuple[bytes, ...]
    other_learns: tuple[bytes, ...]


class Knowledge:
    """A set of signed values. `after` and `talk` return the same objects for the same values."""

    def __init__(self, library: Library, blobs: frozenset[bytes]) -> None:
        self.blobs = blobs
        self._library = library
        self._after: dict[tuple[bytes, ...], Knowledge] = {}
        self._talks: dict[int, Talk] = {}

    @cached_property
    def gossip(self) -> Gossip[Roster]:
        """The sets that a node with these values keeps."""
        return self._library.gossip(self.blobs)

    def after(self, blobs: tuple[bytes, ...]) -> Knowledge:
        """Return what is known once these values came."""
        if blobs not in self._after:
            self._after[blobs] = self._library.knowledge(self.blobs | set(blobs))
        return self._after[blobs]

    def talk(self, other: Knowledge) -> Talk:
        """Exchange lists with a node that knows something else, or the same, as `capsa.node.gossip.gossiper` does."""
        if id(other) not in self._talks:
            self._talks[id(other)] = self._library.exchange(self, other)
        return self._talks[id(other)]

    @cached_property
    def holders(self) -> tuple[tuple[NodeId, ...], ...]:
        """The nodes that hold the blocks of some groups, by these records."""
        orders = NodeRankings(
            Candidate(one.node, OwnerId(one.values.owner), one.values.zone, one.values.capacity)
            for one in self.gossip.records()
        )
        nowhere, nobody = NodeId(bytes(32)), OwnerId(bytes(32))
        return tuple(
            tuple(picks(orders.of_group(group), copies=COPIES, home=nowhere, home_owner=nobody, home_zone="-"))
            for group in _GROUPS
        )


class Library:
    """Makes members, what they sign, and what is known of it."""

    def __init__(self, size: int) -> None:
        """Found a network, and bring in `size` members; each invites three."""
        self._members = [Member(0)]
        founder = self._members[0]
        self._founding = found(founder.owner_key, nonce=bytes(16), created=_NOW)
        self.network = network_id(self._founding)
        self._values: dict[bytes, Value] = {}
        self._known: dict[frozenset[bytes], Knowledge] = {}
        self._proofs: dict[NodeId, int] = {}
        self._rosters: dict[frozenset[int], Roster] = {}
        said = [encode_signed(self._founding), *self._seat(founder)]
        for _ in range(size - 1):
            said += self.admit()[1]
        self.first = self.knowledge(frozenset(said))

    @property
    def members(self) -> list[Member]:
        """All members so far."""
        return self._members

    def admit(self) -> tuple[Member, list[bytes]]:
        """Return a new member, and all that is signed until it is one."""
        new = Member(len(self._members))
        inviter = self._members[(new.number - 1) // _INVITED_EACH]
        one_time = Ed25519Key(blake3(b"invite %d" % new.number).digest())
        joined = join(one_time, new.owner_key, self.network, created=_NOW, name=f"member {new.number}")
        said = [
            invite(inviter.owner_key, self.network, one_time=one_time.public, created=_NOW),
            joined,
            admit(inviter.device, self.network, join_digest=digest(joined), owner=new.owner, admitted=_NOW),
        ]
        self._members.append(new)
        return new, [*map(encode_signed, said), *self._seat(new)]

    def remark(self, member: Member, number: int) -> bytes:
        """Return a statement of a member that it did not make before."""
        return encode_signed(sign_features(member.device, self.network, names=(), created=_NOW + number))

    def record_of(self, member: Member) -> NodeRecord:
        """Return a node's description of itself."""
        addresses = (f"tcp://192.168.{member.number // 256}.{member.number % 256}:4747",)
        return NodeRecord(member.owner, addresses, 2**40, 2**39, "", False, _NOW, f"node {member.number}")

    def knowledge(self, blobs: frozenset[bytes]) -> Knowledge:
        """Return what those know who have these values."""
        if blobs not in self._known:
            self._known[blobs] = Knowledge(self, blobs)
        return self._known[blobs]

    def gossip(self, blobs: Iterable[bytes]) -> Gossip[Roster]:
        """Return new sets with these values."""
        gossip: Gossip[Roster] = Gossip(encode_signed(self._founding), self._evaluate)
        gossip.take([self._value(blob) for blob in sorted(blobs)])
        return gossip

    def exchange(self, one: Knowledge, other: Knowledge) -> Talk:
        """Have two nodes exchange lists by real messages."""
        if one is other:
            request = one.gossip.compare()
            return Talk((size_of(request), size_of(one.gossip.answer(request))), (), ())
        asker, asked = self.gossip(one.blobs), self.gossip(other.blobs)
        sizes: list[int] = []

        def ask(say: Sync) -> Sync:
            asked.take([self._value(blob) for blob in blobs_of(say)])
            reply = asked.answer(say)
            asker.take([self._value(blob) for blob in blobs_of(reply)])
            sizes.extend((size_of(say), size_of(reply)))
            return reply

        for say in asker.offers(ask(asker.compare())):
            told: set[bytes] = set()
            for _ in range(_ROUNDS):
                say = asker.answer(ask(say))  # noqa: PLW2901
                if told >= {*blobs_of(say)}:
                    break
                told |= {*blobs_of(say)}
        return Talk(tuple(sizes), _beyond(asker, one), _beyond(asked, other))

    def records(self, blobs: Iterable[bytes]) -> list[Record]:
        """Return the node records among some values."""
        return [value for blob in blobs if isinstance(value := self._value(blob), Record)]

    def proof_size(self, node: NodeId, known: Knowledge) -> int:
        """Return the bytes of the statements by which a node proves that it is a member's."""
        if node not in self._proofs:
            self._proofs[node] = sum(len(encode_signed(one)) for one in known.gossip.roster.proof(node))
        return self._proofs[node]

    def _seat(self, member: Member) -> list[bytes]:
        said = (
            certify(member.owner_key, member.device, self.network, created=_NOW),
            sign_features(member.device, self.network, names=("growth",), created=_NOW),
            record(member.device, self.network, self.record_of(member)),
        )
        return [encode_signed(one) for one in said]

    def _value(self, blob: bytes) -> Value:
        if blob not in self._values:
            self._values[blob] = read_value(blob, self.network)
        return self._values[blob]

    def _evaluate(self, network: bytes, statements: Iterable[Signed]) -> Roster:
        said = list(statements)
        key = frozenset(map(id, said))  # each is kept in `_values`, so that no other one gets its id
        if key not in self._rosters:
            self._rosters[key] = Roster.evaluate(self.network, said)
        return self._rosters[key]


def blobs_of(sync: Sync) -> tuple[bytes, ...]:
    """Return all signed values in a message."""
    return (*sync.statements, *sync.records, *sync.heads, *(sync.others or ()))


def _beyond(gossip: Gossip[Roster], before: Knowledge) -> tuple[bytes, ...]:
    kept = [*map(encode_signed, gossip.statements()), *gossip.others(), *(one.signed for one in gossip.records())]
    return tuple(sorted(set(kept) - before.blobs))
