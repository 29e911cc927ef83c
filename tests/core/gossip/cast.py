"""Members, their signed values, and exchanges of these between two nodes."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from blake3 import blake3

from capsa.core.catalog.heads import Head, HeadRef, make_head
from capsa.core.gossip.sync import Gossip
from capsa.core.gossip.values import Record
from capsa.core.ids import NodeId
from capsa.core.keys import DeviceKey, OwnerKeys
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
    revoke,
)
from capsa.core.messages import BODY_SIZE_MAX, Sync
from capsa.core.signatures import Signed, encode_signed, sign


def seed(name: str) -> bytes:
    return blake3(name.encode()).digest()


FOUNDER, GUEST, STRANGER = (OwnerKeys.from_entropy(seed(name)) for name in ("founder", "guest", "stranger"))
FOUNDER_DEVICE, GUEST_DEVICE, STRANGER_DEVICE = (DeviceKey(seed(f"device of {n}")) for n in ("f", "g", "s"))
ONE_TIME = DeviceKey(seed("one-time"))
FOUNDING = found(FOUNDER.signing, nonce=bytes(16), created=1)
NETWORK = network_id(FOUNDING)
INVITE = invite(FOUNDER.signing, NETWORK, one_time=ONE_TIME.public, created=2)
JOIN = join(ONE_TIME, GUEST.signing, NETWORK, created=3)
MEMBERSHIP = [
    FOUNDING,
    certify(FOUNDER.signing, FOUNDER_DEVICE, NETWORK, created=1),
    INVITE,
    JOIN,
    admit(FOUNDER_DEVICE, NETWORK, join_digest=digest(JOIN), owner=GUEST.owner, admitted=4),
    certify(GUEST.signing, GUEST_DEVICE, NETWORK, created=5),
]
STRANGERS = [certify(STRANGER.signing, STRANGER_DEVICE, NETWORK, created=1)]
GUEST_OUT = revoke(FOUNDER.signing, NETWORK, subject=GUEST.owner, created=9)
DEVICE_OUT = revoke(GUEST.signing, NETWORK, subject=GUEST_DEVICE.node, created=9)


def bytes_of(signed: Iterable[Signed]) -> list[bytes]:
    return [encode_signed(each) for each in signed]


def record_of(owner: OwnerKeys, device: DeviceKey, incarnation: int = 1) -> bytes:
    values = NodeRecord(owner.owner, ("tcp://host:4747",), 10**9, 10**9, "", False, incarnation, "n")
    return encode_signed(record(device, NETWORK, values))


def chain_of(owner: OwnerKeys, device: NodeId, length: int, complete: int = 0) -> list[Head]:
    """Heads 1 to `length` of a device; each names as complete the one `complete` before it, if there is one."""
    heads: list[Head] = []
    for sequence in range(1, length + 1):
        whole = heads[-complete] if complete and len(heads) >= complete else None
        heads.append(
            make_head(
                owner,
                NETWORK,
                device=device,
                sequence=sequence,
                lamport=sequence,
                previous=heads[-1].ref if heads else None,
                root=None,
                entries=0,
                complete=HeadRef(whole.sequence, whole.digest) if whole else None,
                seen={},
                created=sequence,
            )
        )
    return heads


def signed_heads(heads: Iterable[Head]) -> list[bytes]:
    return [head.signed for head in heads]


def unknown(key: DeviceKey, number: int = 0, size: int = 10) -> bytes:
    return encode_signed(sign(key, "hologram", NETWORK, number.to_bytes(4, "big") + bytes(size)))


def node() -> Gossip[Roster]:
    return Gossip(encode_signed(FOUNDING), Roster.evaluate)


def full_node() -> Gossip[Roster]:
    gossip = node()
    gossip.learn(statements=bytes_of(MEMBERSHIP))
    return gossip


def contents(gossip: Gossip[Roster]) -> tuple[list[Signed], list[Record], list[Head]]:
    return gossip.statements(), gossip.records(), gossip.heads()


def over_the_wire(sync: Sync) -> Sync:
    """The message as the other side decodes it, so that its bounds are proven too."""
    body = msgspec.msgpack.encode(sync)
    assert len(body) <= BODY_SIZE_MAX
    return msgspec.msgpack.decode(body, type=Sync)


def exchange(one: Gossip[Roster], other: Gossip[Roster], first: Sync | None = None) -> Sync:
    """One request and its reply, both absorbed; returns the reply's answer, which is the next request."""
    request = over_the_wire(first or one.offer())
    other.absorb(request)
    reply = over_the_wire(other.answer(request))
    one.absorb(reply)
    return one.answer(reply)


GUEST_HEADS = signed_heads(chain_of(GUEST, GUEST_DEVICE.node, 6, complete=3))
FOUNDER_HEADS = signed_heads(chain_of(FOUNDER, FOUNDER_DEVICE.node, 3))
THINGS = [
    *(("statements", blob) for blob in bytes_of([*MEMBERSHIP[1:], *STRANGERS, GUEST_OUT, DEVICE_OUT])),
    *(("statements", unknown(GUEST_DEVICE, number)) for number in range(2)),
    *(("records", record_of(GUEST, GUEST_DEVICE, incarnation)) for incarnation in (1, 2, 3)),
    *(("records", record_of(FOUNDER, FOUNDER_DEVICE, incarnation)) for incarnation in (1, 2)),
    *(("heads", blob) for blob in (*GUEST_HEADS, *FOUNDER_HEADS)),
]
