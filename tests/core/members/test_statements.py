"""Statements and node records: frozen vectors, what must be refused, and what makers refuse to make."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from capsa.core.encoding import encode
from capsa.core.ids import NetworkId, OwnerId
from capsa.core.members.statements import (
    COPIES_MAX,
    KEEPS_MAX,
    NAME_LENGTH_MAX,
    STATEMENT_SIZE_MAX,
    FormerDevice,
    FormerNetwork,
    NodeRecord,
    Revocation,
    admit,
    certify,
    check_name,
    choose_copies,
    confirm,
    digest,
    found,
    invite,
    join,
    name_follower,
    name_former_network,
    network_id,
    read_statement,
    record,
    rename_device,
    replace_device,
    revoke,
    sign_features,
    take_over,
    verify_record,
    verify_statement,
)
from capsa.core.signatures import Signed, decode_signed, encode_signed, sign
from capsa.errors import FormatError, IntegrityError, SignatureError, UsageError
from tests.core.members.samples import (
    FOUNDER,
    FOUNDER_DEVICE,
    JOINER,
    JOINER_DEVICE,
    NETWORK,
    ONE_TIME,
    RECORD,
    VECTORS,
)

GOOD = {name: bytes.fromhex(vector["signed"]) for name, vector in VECTORS["statements"].items()}
T = 1_800_000_000
FORMER_NETWORK = NetworkId(bytes(range(32)))


def named(name: str) -> bytes:
    return digest(decode_signed(GOOD[name]))


def former_network(certifier, certified_for) -> FormerNetwork:
    certificate = certify(certifier, FOUNDER_DEVICE, certified_for, created=T, name="old")
    device = FormerDevice(encode_signed(certificate), "attic", 7, JOINER_DEVICE.node)
    return FormerNetwork(FORMER_NETWORK, T + 12, (device,))


MAKERS: dict[str, Callable[[], Signed]] = {
    "founding": lambda: found(FOUNDER, nonce=read_nonce(), created=T, name="Olga", copies=3),
    "invite": lambda: invite(
        FOUNDER, NETWORK, one_time=ONE_TIME.public, created=T + 1, expires=T + 172800, name="Änne 🐙"
    ),
    "join": lambda: join(ONE_TIME, JOINER, NETWORK, created=T + 2, name="Anna"),
    "certificate": lambda: certify(JOINER, JOINER_DEVICE, NETWORK, created=T + 2, name="laptop"),
    "admission": lambda: admit(
        FOUNDER_DEVICE, NETWORK, join_digest=named("join"), owner=OwnerId(JOINER.public), admitted=T + 3
    ),
    "revocation": lambda: revoke(
        FOUNDER, NETWORK, subject=JOINER.public, created=T + 4, keeps=(named("admission"), named("invite"))
    ),
    "features": lambda: sign_features(JOINER_DEVICE, NETWORK, names=("growth", "another"), created=T + 5),
    "naming": lambda: name_follower(
        FOUNDER, NETWORK, follower=JOINER.public, witnesses=(ONE_TIME.public, FOUNDER.public), created=T + 6
    ),
    "takeover": lambda: take_over(JOINER, NETWORK, naming=bytes(32), keeps=(bytes(32), NETWORK), created=T + 7),
    "confirmation": lambda: confirm(JOINER_DEVICE, NETWORK, takeover=NETWORK, created=T + 8),
    "replacement": lambda: replace_device(JOINER, NETWORK, FOUNDER_DEVICE.node, JOINER_DEVICE.node, created=T + 9),
    "copies": lambda: choose_copies(JOINER, NETWORK, 2, created=T + 10),
    "renaming": lambda: rename_device(JOINER, NETWORK, JOINER_DEVICE.node, "Büro", created=T + 11),
    "former": lambda: name_former_network(JOINER, NETWORK, former_network(JOINER, FORMER_NETWORK)),
    "record": lambda: record(JOINER_DEVICE, NETWORK, RECORD),
    "of a later version": lambda: sign(FOUNDER, "oath", NETWORK, b"\x93\x01\x02\x03"),
}


def read_nonce() -> bytes:
    return decode_signed(GOOD["founding"]).body[-16:]


def admit_to_set(data: bytes, network: NetworkId = NETWORK) -> Signed:
    """What happens to every statement or record that arrives."""
    signed = decode_signed(data)
    if signed.kind == "record":
        verify_record(signed, network)
    else:
        verify_statement(signed, network)
    return signed


@pytest.mark.parametrize("name", GOOD)
def test_statements_are_frozen(name: str) -> None:
    assert encode_signed(MAKERS[name]()) == GOOD[name]
    assert digest(admit_to_set(GOOD[name])).hex() == VECTORS["statements"][name]["digest"]


def test_the_network_is_named_by_its_founding() -> None:
    assert network_id(decode_signed(GOOD["founding"])) == NETWORK


@pytest.mark.parametrize("name", GOOD)
def test_no_statement_survives_a_changed_byte(name: str) -> None:
    for position in range(len(GOOD[name])):
        for flip in (0x01, 0x80):
            changed = bytearray(GOOD[name])
            changed[position] ^= flip
            with pytest.raises(IntegrityError):
                admit_to_set(bytes(changed))


@pytest.mark.parametrize("name", GOOD)
def test_no_statement_survives_being_cut(name: str) -> None:
    for size in range(len(GOOD[name])):
        with pytest.raises(IntegrityError):
            admit_to_set(GOOD[name][:size])


@pytest.mark.parametrize("name", GOOD)
def test_statements_belong_to_one_network(name: str) -> None:
    with pytest.raises(SignatureError, match="another network"):
        admit_to_set(GOOD[name], NetworkId(bytes(32)))


@pytest.mark.parametrize("vector", VECTORS["must_fail"], ids=lambda vector: str(vector["why"]))
def test_what_must_fail_fails(vector: dict[str, str]) -> None:
    with pytest.raises(IntegrityError) as caught:
        verify_statement(decode_signed(bytes.fromhex(vector["signed"])), NETWORK)
    assert caught.value.kind == vector["error"]


@pytest.mark.parametrize(
    ("certifier", "network"), [(FOUNDER, FORMER_NETWORK), (JOINER, NETWORK)], ids=["another owner", "another network"]
)
def test_nobody_claims_a_former_computer_without_its_consent(certifier, network) -> None:
    with pytest.raises(FormatError, match="former device"):
        verify_statement(name_former_network(JOINER, NETWORK, former_network(certifier, network)), NETWORK)


def test_an_unknown_kind_is_kept_unread_within_bounds() -> None:
    assert read_statement(decode_signed(GOOD["of a later version"])) is None
    largest = STATEMENT_SIZE_MAX - len(encode_signed(sign(FOUNDER, "oath", NETWORK, bytes(300)))) + 300
    verify_statement(sign(FOUNDER, "oath", NETWORK, bytes(largest)), NETWORK)
    with pytest.raises(FormatError, match="longer"):
        verify_statement(sign(FOUNDER, "oath", NETWORK, bytes(largest + 1)), NETWORK)


def test_a_revocation_of_the_most_kept_statements_fits() -> None:
    keeps = tuple(number.to_bytes(32, "big") for number in range(KEEPS_MAX))
    verify_statement(revoke(FOUNDER, NETWORK, subject=JOINER.public, created=T, keeps=keeps), NETWORK)
    with pytest.raises(UsageError):
        revoke(FOUNDER, NETWORK, subject=JOINER.public, created=T, keeps=(*keeps, b"\xff" * 32))
    forced = Revocation(JOINER.public, (*keeps, b"\xff" * 32), T)
    with pytest.raises(FormatError):
        verify_statement(sign(FOUNDER, "revocation", NETWORK, encode(forced)), NETWORK)


@pytest.mark.parametrize(
    "name", ["a" * (NAME_LENGTH_MAX + 1), "\x00", "a\nb", "\x1b[2J", "\x7f", "\x9b", "\u202e", "\u2028"]
)
def test_makers_refuse_names_that_others_would_refuse(name: str) -> None:
    with pytest.raises(UsageError):
        check_name(name)
    with pytest.raises(UsageError):
        found(FOUNDER, nonce=bytes(16), created=T, name=name)
    with pytest.raises(UsageError):
        record(JOINER_DEVICE, NETWORK, replace(RECORD, zone=name))


@pytest.mark.parametrize("name", ["", "Olga", "a" * NAME_LENGTH_MAX, "Zoë O’Neil-山田 👩‍🚀", "שלום"])
def test_names_of_people_are_taken(name: str) -> None:
    assert check_name(name) == name
    verify_statement(certify(JOINER, JOINER_DEVICE, NETWORK, created=T, name=name), NETWORK)


@pytest.mark.parametrize("copies", [-1, COPIES_MAX + 1])
def test_an_impossible_number_of_copies_is_refused(copies: int) -> None:
    with pytest.raises(UsageError):
        found(FOUNDER, nonce=bytes(16), created=T, copies=copies)


@pytest.mark.parametrize(
    "changed",
    [
        replace(RECORD, addresses=("tcp://192.0.2.7:4747",) * 17),
        replace(RECORD, addresses=("tcp://" + "a" * 256,)),
        replace(RECORD, addresses=("tcp://\x1b[2J",)),
        replace(RECORD, capacity=-1),
        replace(RECORD, free=2**63),
        replace(RECORD, owner=b"short"),
    ],
)
def test_a_record_out_of_bounds_is_refused(changed: NodeRecord) -> None:
    with pytest.raises(FormatError):
        verify_record(record(JOINER_DEVICE, NETWORK, changed), NETWORK)


def test_a_statement_is_no_record() -> None:
    with pytest.raises(FormatError):
        verify_record(decode_signed(GOOD["certificate"]), NETWORK)
