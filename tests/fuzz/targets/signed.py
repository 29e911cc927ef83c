"""What members sign: raw, and with whatever body a member with a key of its own may choose to sign."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec

from capsa.core.catalog.heads import Head, HeadRef, SequenceFloors, keep, make_head, newest, open_root
from capsa.core.claims import ClaimPart, ReleaseNote, check_receipt, make_part, make_release
from capsa.core.encoding import encode, without_added
from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.ids import ID_SIZE, Buffer, NetworkId
from capsa.core.keys import SigningKey
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    CopyChoice,
    FormerDevice,
    FormerNetwork,
    NodeRecord,
    Renaming,
    Replacement,
    read_statement,
    record,
    verify_record,
    verify_statement,
)
from capsa.core.signatures import decode_signed, encode_signed, sign
from capsa.errors import CapsaError
from tests.core.genuine import CAST, HEAD, IDS, KEYS, NETWORK, NONCE, PART, RECEIPT, RECORD, RELEASE
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target

GENUINE: Final = [
    *map(encode_signed, CAST.statements),
    encode_signed(RECORD),
    *(PART.signed, RELEASE.signed, RECEIPT, HEAD.signed),
]
_KINDS: Final = (
    *("grant", "admission", "revocation", "certificate", "features"),
    *("naming", "takeover", "confirmation", "replacement", "oath", "copies", "renaming", "former"),
)
_SIGNERS: Final[list[SigningKey]] = [
    CAST.key("olga"),
    CAST.key("anna"),
    CAST.device("anna"),
    CAST.one_time("olga", "x"),
]


def _signed_value(data: bytes) -> None:
    """Nobody makes up anything that passes for signed."""
    readers: list[Callable[[Buffer], object]] = [
        lambda data: verify_statement(decode_signed(data), NETWORK),
        lambda data: verify_record(decode_signed(data), NETWORK),
        lambda data: ClaimPart.parse(data, NETWORK),
        lambda data: ReleaseNote.parse(data, NETWORK),
        lambda data: Head.parse(data, NETWORK),
        lambda data: check_receipt(
            data, network=NETWORK, holder=CAST.node("olga"), part_digest=PART.digest, ids=IDS, nonce=NONCE
        ),
    ]
    for read in readers:
        with suppress(CapsaError):
            read(data)
            assert data in GENUINE


def _statement(data: bytes) -> None:
    """Whatever a member states, the others can tell who is one, and show it."""
    choice = data[0] if data else 0
    kind, signer = _KINDS[choice % len(_KINDS)], _SIGNERS[choice // len(_KINDS) % len(_SIGNERS)]
    signed = sign(signer, kind, NETWORK, data[1:])
    verify_statement(signed, NETWORK)
    body = read_statement(signed)
    assert (body is None) == (kind == "oath")
    known = encode(without_added(body, 1) if kind == "features" else body)
    assert body is None or known == signed.body or (kind in ("features", "former") and _is_grown(signed.body, known))
    roster = Roster.evaluate(NETWORK, [*CAST.statements, signed])
    assert roster.is_member(roster.founder)
    for node, owner in roster.nodes.items():
        assert Roster.evaluate(NETWORK, roster.proof(node)).owner_of(node) == owner


def _statements() -> list[bytes]:
    """Each as whom it was signed by, or, for a one-time key's, as somebody who may not; and with odd fields."""
    seeds = []
    for signed in CAST.statements[1:]:
        kind = _KINDS.index(signed.kind)
        seeds += [bytes([kind + len(_KINDS) * signer]) + signed.body for signer in range(len(_SIGNERS))]
        seeds += [bytes([kind]) + body for body in odd_fields(signed.body)]
    certificate = next(signed for signed in CAST.statements if signed.kind == "certificate")
    later = {
        "replacement": encode(Replacement(CAST.node("ben"), CAST.node("anna"), 1)),
        "copies": encode(CopyChoice(2, 1)),
        "renaming": encode(Renaming(CAST.node("anna"), "attic", 1)),
        "former": encode(FormerNetwork(NETWORK, 1, (FormerDevice(encode_signed(certificate), "attic", 2, b""),))),
    }
    return seeds + [
        bytes([_KINDS.index(kind)]) + body for kind, good in later.items() for body in (good, *odd_fields(good))
    ]


def _record(data: bytes) -> None:
    device = CAST.device("anna")
    signed = sign(device, "record", NETWORK, data)
    values: NodeRecord = verify_record(signed, NETWORK)
    again = record(device, NETWORK, values)
    assert again == signed or _is_grown(signed.body, again.body)


def _claim_part(data: bytes) -> None:
    part = ClaimPart.parse(_signed("claim", data), NETWORK)
    again = make_part(KEYS.signing, NETWORK, part.home, part.number, part.items)
    assert again == part or _is_grown(data, decode_signed(again.signed).body)
    assert all(len(block) == ID_SIZE and 0 < size <= BLOCK_SIZE_MAX for block, size, _ in part.blocks)


def _release(data: bytes) -> None:
    note = ReleaseNote.parse(_signed("release", data), NETWORK)
    again = make_release(KEYS.signing, NETWORK, note.claims)
    assert again == note or _is_grown(data, decode_signed(again.signed).body)


def _receipt(data: bytes) -> None:
    """A holder may sign what it likes: only its receipt for exactly what was asked counts as one."""
    signed = encode_signed(sign(CAST.device("olga"), "receipt", NETWORK, data))
    check_receipt(signed, network=NETWORK, holder=CAST.node("olga"), part_digest=PART.digest, ids=IDS, nonce=NONCE)
    assert signed == RECEIPT


def _head(data: bytes) -> None:
    head = Head.parse(_signed("head", data), NETWORK)
    assert head in keep([HEAD, head]) or HEAD in keep([HEAD, head])
    assert SequenceFloors().raised([HEAD, head]).sequences[head.chain] >= head.sequence
    assert newest([HEAD, head]) == newest([head, HEAD])
    root = open_root(head, KEYS)
    again = make_head(
        KEYS,
        NETWORK,
        device=head.device,
        sequence=head.sequence,
        lamport=head.lamport,
        previous=HeadRef(head.sequence - 1, head.previous),
        root=root,
        entries=head.entries,
        complete=head.complete,
        seen={seen.device: seen.sequence for seen in head.seen},
        created=head.created,
    )
    assert again == head or (head.grown and _is_grown(data, decode_signed(again.signed).body))


def _is_grown(body: bytes, known: bytes) -> bool:
    """Whether a body has more fields somewhere than what was read of it, and is spelled in the one way."""
    return len(body) > len(known) and msgspec.msgpack.encode(msgspec.msgpack.decode(body)) == body


def _signed(kind: str, body: bytes, network: NetworkId = NETWORK) -> bytes:
    return encode_signed(sign(KEYS.signing, kind, network, body))


def _bodies(signed: bytes) -> list[bytes]:
    body = decode_signed(signed).body
    return [body, *odd_fields(body)]


TARGETS: Final = [
    Target("signed value", _signed_value, lambda: GENUINE, 2_000),
    Target("statement", _statement, _statements, 500),
    Target("node record", _record, lambda: _bodies(encode_signed(RECORD)), 1_000),
    Target("claim part", _claim_part, lambda: _bodies(PART.signed), 1_000),
    Target("release", _release, lambda: _bodies(RELEASE.signed), 1_000),
    Target("receipt", _receipt, lambda: _bodies(RECEIPT), 1_000),
    Target("head", _head, lambda: _bodies(HEAD.signed), 1_000),
]
