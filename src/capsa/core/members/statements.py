"""Statements: the small signed facts that define a network and its members. Also the node record.

A statement is a `Signed` of one of the kinds below. Its digest is the BLAKE3 of its signed bytes, and the digest of the
founding is the network's id. `capsa.core.members.roster` derives the members from them.

The owner or device that a join grant or a certificate names signs too (`consent`). Otherwise a member could certify
another owner's device, or enrol an owner without asking.
"""

from __future__ import annotations

import re
from typing import Annotated, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta
from msgspec.structs import replace

from capsa.core.encoding import decode, encode, without_added
from capsa.core.ids import NetworkId, OwnerId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify
from capsa.core.signatures import KIND_FOUNDING, Signed, check, decode_signed, encode_signed, sign
from capsa.errors import FormatError, SignatureError, UsageError

KIND_GRANT: Final = "grant"
KIND_ADMISSION: Final = "admission"
KIND_REVOCATION: Final = "revocation"
KIND_CERTIFICATE: Final = "certificate"
KIND_FEATURES: Final = "features"
KIND_NAMING: Final = "naming"
KIND_TAKEOVER: Final = "takeover"
KIND_CONFIRMATION: Final = "confirmation"
KIND_REPLACEMENT: Final = "replacement"
KIND_COPIES: Final = "copies"
KIND_RENAMING: Final = "renaming"
KIND_FORMER: Final = "former"
KIND_RECORD: Final = "record"

CHAIN_NAME: Final = "(list of files)"
"""The reserved name of a virtual device: an id without a node, under which a computer continues a forked catalog.

See `capsa.core.catalog.chains`.
"""

VERSION: Final = 1
NAME_LENGTH_MAX: Final = 64
KEEPS_MAX: Final = 1024
FEATURES_MAX: Final = 64
WITNESSES_MAX: Final = 7
ADDRESSES_MAX: Final = 16
ADDRESS_LENGTH_MAX: Final = 256
COPIES_MAX: Final = 64
FORMER_DEVICES_MAX: Final = 64
STATEMENT_SIZE_MAX: Final = 48 * 1024
"""The maximum size in bytes of a signed statement of any kind. The largest revocation has 36 KiB."""

_SIGNED_BUT_NO_STATEMENT: Final = frozenset(
    (KIND_RECORD, "claim", "release", "receipt", "head", "session", "consent", "presence")
)
_KIND = re.compile(r"[a-z][a-z0-9-]{0,31}", re.ASCII)
# Control characters, line separators and marks that reorder text would let a name forge a screen. A fixed list:
# `str.isprintable` depends on the Unicode tables of the Python at hand, and all nodes must agree.
_UNSAFE = re.compile("[\x00-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]")

Hash32: TypeAlias = Annotated[bytes, Meta(min_length=32, max_length=32)]
Consent: TypeAlias = Annotated[bytes, Meta(max_length=64)]
Seconds: TypeAlias = Annotated[int, Meta(ge=0, lt=2**53)]
Size: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Name: TypeAlias = Annotated[str, Meta(max_length=NAME_LENGTH_MAX)]
Address: TypeAlias = Annotated[str, Meta(max_length=ADDRESS_LENGTH_MAX)]


class Founding(msgspec.Struct, frozen=True, array_like=True):
    """The statement that creates a network. Its signer is the founder."""

    version: int
    name: Name
    """The founder's name."""
    copies: Annotated[int, Meta(ge=0, le=COPIES_MAX)]
    """The network's default number of remote copies."""
    members_invite: bool
    created: Seconds
    nonce: Annotated[bytes, Meta(min_length=16, max_length=16)]


class Grant(msgspec.Struct, frozen=True, array_like=True):
    """A statement that passes on the right to be a member: an invite or a join.

    An invite goes from a member to a one-time key. A join goes from that key to the joiner's owner key.
    """

    subject: Hash32
    one_time: bool
    """True for an invite, and false for a join."""
    may_invite: bool
    expires: Seconds
    """The Unix time at which the grant expires; 0 for never."""
    created: Seconds
    name: Name
    """The name of the invited or joining person."""
    consent: Consent = b""


class Admission(msgspec.Struct, frozen=True, array_like=True):
    """The statement by which a member's device admits a new owner, by countersigning the digest of its join."""

    grant: Hash32
    owner: Hash32
    admitted: Seconds


class Revocation(msgspec.Struct, frozen=True, array_like=True):
    """The exclusion of an owner or a device; of its statements, only those in `keeps` (digests) still count."""

    subject: Hash32
    keeps: Annotated[tuple[Hash32, ...], Meta(max_length=KEEPS_MAX)]
    created: Seconds


class Certificate(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement that a device is its own, with that device's consent. `name` is the device's."""

    device: Hash32
    created: Seconds
    name: Name
    consent: Consent = b""


class Features(msgspec.Struct, frozen=True, array_like=True):
    """The formats beyond capsa 0.1.0 that a device can read (`capsa.core.members.features`); the newest one counts."""

    names: Annotated[tuple[Name, ...], Meta(max_length=FEATURES_MAX)]
    created: Seconds
    home: Annotated[bytes, Meta(max_length=32)] = b""
    """The id of the real computer, if the signer is only a virtual device under which it continues a forked catalog.

    It is empty in capsa 0.3.0. See `capsa.core.catalog.chains`.
    """


class Naming(msgspec.Struct, frozen=True, array_like=True):
    """The leader's nomination of the member who may take over the network. The newest nomination counts."""

    follower: Annotated[bytes, Meta(max_length=32)]
    """The id of the nominated owner; empty to withdraw the nomination."""
    witnesses: Annotated[tuple[Hash32, ...], Meta(max_length=WITNESSES_MAX)]
    """The owners of whom more than half must confirm a takeover."""
    created: Seconds


class Takeover(msgspec.Struct, frozen=True, array_like=True):
    """The statement by which the member whom the leader nominated takes over the network."""

    naming: Hash32
    """The digest of the leader's nomination."""
    keeps: Annotated[tuple[Hash32, ...], Meta(max_length=KEEPS_MAX)]
    """The digests of earlier leaders' revocations that stay in force."""
    created: Seconds


class Confirmation(msgspec.Struct, frozen=True, array_like=True):
    """The statement by which a witness's device confirms a change of leader, given the takeover's digest."""

    takeover: Hash32
    created: Seconds


class Replacement(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement that a new device replaces an old device (`capsa.core.members.roster`)."""

    old: Hash32
    new: Hash32
    created: Seconds


class CopyChoice(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement of its default number of remote copies (`capsa.core.members.choices`)."""

    copies: Annotated[int, Meta(ge=1, le=COPIES_MAX)]
    created: Seconds


class Renaming(msgspec.Struct, frozen=True, array_like=True):
    """An owner's new name for one of its devices; of several, the newest counts."""

    device: Hash32
    name: Name
    created: Seconds


class FormerDevice(msgspec.Struct, frozen=True, array_like=True):
    """A device that an owner had in a former network."""

    certificate: Annotated[bytes, Meta(max_length=1024)]
    """The device's signed certificate for that network. Its consent shows that the device was the owner's."""
    name: Name
    sequence: Size
    """The highest number of the device's catalog heads in that network; 0 if it has signed none."""
    successor: Annotated[bytes, Meta(max_length=32)]
    """The id of the computer that replaced this device; empty if there is none."""


class FormerNetwork(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement that it has brought all its data from another network (`capsa.core.members.former`)."""

    network: Hash32
    created: Seconds
    devices: Annotated[tuple[FormerDevice, ...], Meta(max_length=FORMER_DEVICES_MAX)]


class NodeRecord(msgspec.Struct, frozen=True, array_like=True):
    """A node's description of itself, signed by it. Sizes in bytes; the highest incarnation counts."""

    owner: Hash32
    addresses: Annotated[tuple[Address, ...], Meta(max_length=ADDRESSES_MAX)]
    capacity: Size
    free: Size
    zone: Name
    full: bool
    incarnation: Size
    name: Name


class AwayRecord(NodeRecord, frozen=True, array_like=True):
    """The record of a node that will be away until a Unix time."""

    away_until: Seconds


Body: TypeAlias = (
    Founding
    | Grant
    | Admission
    | Revocation
    | Certificate
    | Features
    | Naming
    | Takeover
    | Confirmation
    | Replacement
    | CopyChoice
    | Renaming
    | FormerNetwork
)


class SignedBody[B: Body](msgspec.Struct, frozen=True):
    """The body of a statement, with the statement's digest and signer."""

    digest: bytes
    signer: bytes
    body: B


_BODIES: dict[str, type[Body]] = {
    KIND_FOUNDING: Founding,
    KIND_GRANT: Grant,
    KIND_ADMISSION: Admission,
    KIND_REVOCATION: Revocation,
    KIND_CERTIFICATE: Certificate,
    KIND_FEATURES: Features,
    KIND_NAMING: Naming,
    KIND_TAKEOVER: Takeover,
    KIND_CONFIRMATION: Confirmation,
    KIND_REPLACEMENT: Replacement,
    KIND_COPIES: CopyChoice,
    KIND_RENAMING: Renaming,
    KIND_FORMER: FormerNetwork,
}


def digest(signed: Signed) -> bytes:
    """Return the name of a statement: BLAKE3-256 of its signed bytes."""
    return blake3(encode_signed(signed)).digest()


def network_id(founding: Signed) -> NetworkId:
    """Return the id of the network that this statement founds."""
    return NetworkId(digest(founding))


def is_statement_kind(kind: str) -> bool:
    """Whether a signed value with this type name can be a membership record, in this or a later version of capsa."""
    return _KIND.fullmatch(kind) is not None and kind not in _SIGNED_BUT_NO_STATEMENT


def read_statement(signed: Signed) -> Body | None:
    """Return the body of a statement, None if its kind is unknown; `FormatError` if it is malformed.

    `verify_statement` checks the signature.
    """
    kind = _BODIES.get(signed.kind)
    if kind is None:
        return None
    grows = kind in (Features, FormerNetwork)
    body = decode(kind, signed.body, size_max=STATEMENT_SIZE_MAX, grows=grows, grown=kind is Features)
    if isinstance(body, Founding) and body.version != VERSION:
        raise FormatError(f"The network's founding statement has the unknown version {body.version}.", "Update capsa.")
    if isinstance(body, Founding | Grant | Certificate | Renaming):
        _check_text(body.name)
    for device in body.devices if isinstance(body, FormerNetwork) else ():
        _check_text(device.name)
        read_certificate(device)
    return body


def read_certificate(device: FormerDevice) -> Certificate:
    """Return the body of a former device's certificate; `FormatError` if it is none."""
    signed = decode_signed(device.certificate)
    body = read_statement(signed) if signed.kind == KIND_CERTIFICATE else None
    if not isinstance(body, Certificate):
        raise FormatError("A former device has no certificate.")
    return body


def verify_statement(signed: Signed, network: NetworkId) -> None:
    """Check all of a statement that can be checked without the others, before it enters the set.

    Raises `FormatError` if it is malformed, too large or no statement, and `SignatureError` if it is of another
    network, or a signature or consent is invalid. An unknown kind passes if its envelope is right.
    """
    if not is_statement_kind(signed.kind):
        raise FormatError("A statement is of an invalid kind.")
    if len(encode_signed(signed)) > STATEMENT_SIZE_MAX:
        raise FormatError(f"A statement is longer than the {STATEMENT_SIZE_MAX} bytes allowed.")
    body = read_statement(signed)
    if signed.network != (b"" if signed.kind == KIND_FOUNDING else network):
        raise SignatureError("A statement belongs to another network.")
    if isinstance(body, Founding) and network_id(signed) != network:
        raise SignatureError("A founding statement belongs to another network.")
    check(signed)
    if isinstance(body, Certificate):
        verify(body.device, _consent_message(signed.kind, network, signed.signer, body), body.consent)
    elif isinstance(body, Grant) and not body.one_time:
        verify(body.subject, _consent_message(signed.kind, network, signed.signer, body), body.consent)
    elif isinstance(body, Grant) and body.consent:
        raise FormatError("An invite has a consent, which only a join may have.")
    elif isinstance(body, FormerNetwork):
        _verify_former_devices(signed.signer, body)


def _verify_former_devices(owner: bytes, former: FormerNetwork) -> None:
    """Raise `FormatError` unless each device has consented to being this owner's in the former network.

    This is no `SignatureError`, because earlier releases pass such a statement on without looking into it.
    """
    for device in former.devices:
        certificate = decode_signed(device.certificate)
        try:
            verify_statement(certificate, NetworkId(former.network))
        except SignatureError:
            raise FormatError("The certificate of a former device is invalid.") from None
        if certificate.signer != owner:
            raise FormatError("A former device belongs to another owner.")


def verify_record(signed: Signed, network: NetworkId) -> NodeRecord:
    """Verify and decode a node's signed description of itself; `FormatError` or `SignatureError` if it is invalid."""
    if signed.kind != KIND_RECORD:
        raise FormatError("This is not a node record.")
    if signed.network != network:
        raise SignatureError("A node record belongs to another network.")
    body = decode(NodeRecord, signed.body, size_max=STATEMENT_SIZE_MAX, grows=True)
    if encode(body) != signed.body:
        body = _read_absence(signed.body) or body
    for text in (body.zone, body.name, *body.addresses):
        _check_text(text)
    check(signed)
    return body


def _read_absence(data: bytes) -> AwayRecord | None:
    """Decode a node record that announces an absence; None if its additional field means something else."""
    try:
        return decode(AwayRecord, data, size_max=STATEMENT_SIZE_MAX, grows=True)
    except FormatError:
        return None


def check_address(address: str) -> None:
    """Raise `FormatError` if an address has control characters, with which it could spoof terminal output."""
    _check_text(address)


def check_name(name: str) -> str:
    """Return the name, if it can name an owner, a device or a zone; else `UsageError`."""
    if len(name) > NAME_LENGTH_MAX or _UNSAFE.search(name):
        raise UsageError(
            "This name cannot be used.", f"Give at most {NAME_LENGTH_MAX} characters, without control characters."
        )
    return name


def found(
    key: SigningKey, *, nonce: bytes, created: int, name: str = "", copies: int = 3, members_invite: bool = True
) -> Signed:
    """Found a network, as its founder; `nonce` is 16 random bytes. `UsageError` on a bad name or number of copies."""
    if not 0 <= copies <= COPIES_MAX:
        raise UsageError(f"A network keeps 0 to {COPIES_MAX} copies besides the local one.", "Give another number.")
    return sign(
        key, KIND_FOUNDING, b"", encode(Founding(VERSION, check_name(name), copies, members_invite, created, nonce))
    )


def invite(
    key: SigningKey,
    network: NetworkId,
    *,
    one_time: bytes,
    created: int,
    expires: int = 0,
    may_invite: bool = True,
    name: str = "",
) -> Signed:
    """Sign an invite, which grants the right to join the network to a one-time public key."""
    body = Grant(one_time, True, may_invite, expires, created, check_name(name))
    return sign(key, KIND_GRANT, network, encode(body))


def join(one_time: SigningKey, owner: SigningKey, network: NetworkId, *, created: int, name: str = "") -> Signed:
    """Sign the record that redeems an invite: its one-time key passes the membership on to the new member's key.

    The new member's key, `owner`, signs too, to show its consent.
    """
    body = Grant(owner.public, False, True, 0, created, check_name(name))
    message = _consent_message(KIND_GRANT, network, one_time.public, body)
    return sign(one_time, KIND_GRANT, network, encode(replace(body, consent=owner.sign(message))))


def admit(device: SigningKey, network: NetworkId, *, join_digest: bytes, owner: OwnerId, admitted: int) -> Signed:
    """Sign the record that admits `owner` to the network, with the device key of an existing member.

    `join_digest` identifies the new member's signed request to join.
    """
    return sign(device, KIND_ADMISSION, network, encode(Admission(join_digest, owner, admitted)))


def certify(owner: SigningKey, device: SigningKey, network: NetworkId, *, created: int, name: str = "") -> Signed:
    """Sign an owner's certificate for a device, with that device's consent."""
    body = Certificate(device.public, created, check_name(name))
    message = _consent_message(KIND_CERTIFICATE, network, owner.public, body)
    return sign(owner, KIND_CERTIFICATE, network, encode(replace(body, consent=device.sign(message))))


def sign_features(
    device: SigningKey, network: NetworkId, *, names: tuple[str, ...], created: int, home: bytes = b""
) -> Signed:
    """Sign a device's statement of the formats that it can read. For a virtual device, `home` is its computer."""
    return sign(device, KIND_FEATURES, network, encode(without_added(Features(tuple(sorted(names)), created, home), 1)))


def revoke(
    key: SigningKey, network: NetworkId, *, subject: bytes, created: int, keeps: tuple[bytes, ...] = ()
) -> Signed:
    """Sign the record that excludes a member or a device, `subject`, from the network.

    `keeps` has the digests of the subject's own signed records that stay valid (see `Roster.statements_to_keep`).
    Raises `UsageError` if there are more than `KEEPS_MAX`.
    """
    if len(keeps) > KEEPS_MAX:
        raise UsageError(
            f"A revocation keeps at most {KEEPS_MAX} statements.", "Keep fewer, and invite the other members again."
        )
    return sign(key, KIND_REVOCATION, network, encode(Revocation(subject, tuple(sorted(set(keeps))), created)))


def name_follower(
    leader: SigningKey, network: NetworkId, *, follower: bytes, witnesses: tuple[bytes, ...], created: int
) -> Signed:
    """Sign the leader's nomination of the member who may take over the network. An empty `follower` withdraws it."""
    return sign(leader, KIND_NAMING, network, encode(Naming(follower, tuple(sorted(witnesses)), created)))


def take_over(
    follower: SigningKey, network: NetworkId, *, naming: bytes, created: int, keeps: tuple[bytes, ...] = ()
) -> Signed:
    """Sign the statement that takes over the network's leadership, given the digest of the nomination."""
    return sign(follower, KIND_TAKEOVER, network, encode(Takeover(naming, tuple(sorted(keeps)), created)))


def confirm(device: SigningKey, network: NetworkId, *, takeover: bytes, created: int) -> Signed:
    """Sign a witness's approval of a change of the network's leader. `takeover` is the digest of that change."""
    return sign(device, KIND_CONFIRMATION, network, encode(Confirmation(takeover, created)))


def replace_device(owner: SigningKey, network: NetworkId, old: bytes, new: bytes, *, created: int) -> Signed:
    """Sign that one device of the owner takes the place of another."""
    return sign(owner, KIND_REPLACEMENT, network, encode(Replacement(old, new, created)))


def choose_copies(owner: SigningKey, network: NetworkId, copies: int, *, created: int) -> Signed:
    """Sign an owner's usual number of copies; `UsageError` if it is out of range."""
    if not 1 <= copies <= COPIES_MAX:
        raise UsageError(f"Files cannot be kept on {copies} other computers.", f"Give 1 to {COPIES_MAX}.")
    return sign(owner, KIND_COPIES, network, encode(CopyChoice(copies, created)))


def rename_device(owner: SigningKey, network: NetworkId, device: bytes, name: str, *, created: int) -> Signed:
    """Sign a new name for a device of the owner; `UsageError` if it cannot be used."""
    if not check_name(name):
        raise UsageError("The name is empty.", "Give one by which the others know this computer.")
    return sign(owner, KIND_RENAMING, network, encode(Renaming(device, name, created)))


def name_former_network(owner: SigningKey, network: NetworkId, former: FormerNetwork) -> Signed:
    """Sign that an owner has brought all its data from a former network into this network."""
    return sign(owner, KIND_FORMER, network, encode(former))


def record(device: SigningKey, network: NetworkId, values: NodeRecord) -> Signed:
    """Sign a node's record of itself; `UsageError` if its name or zone cannot be used."""
    check_name(values.name)
    check_name(values.zone)
    return sign(device, KIND_RECORD, network, encode(values))


def _check_text(text: str) -> None:
    if _UNSAFE.search(text):
        raise FormatError("A name or address has control characters.")


def _consent_message(kind: str, network: NetworkId, signer: bytes, body: Grant | Certificate) -> bytes:
    """Return the bytes that the subject of a join or a certificate signs to show its consent."""
    parts = (kind.encode(), network, signer, encode(replace(body, consent=b"")))
    return length_prefixed(Label.SIGN_CONSENT.encode(), *parts)
