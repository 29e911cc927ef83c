"""Rotate the network's shared secret: decide which secret is the newest, and which old ones are accepted.

A network begins with the secret that is on its first contact card. Any member may replace it by a statement, signed
with the owner's key, that commits to a new one. The statement spreads by gossip, the secret itself only over sessions
between members. Secrets hide a network and authorise no one, so each node accepts all that it knows, and dials with the
newest.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Annotated, Final, Protocol, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.ids import NetworkId, OwnerId
from capsa.core.keys import Label, SigningKey, length_prefixed
from capsa.core.members.named_nodes import NamedNode
from capsa.core.members.statements import STATEMENT_SIZE_MAX, Hash32, Seconds, digest
from capsa.core.messages import LIST_MAX, Count, Id, Message, Pong, Request
from capsa.core.signatures import Signed, sign
from capsa.errors import FormatError

KIND_SECRET: Final = "secret"
SECRET_SIZE: Final = 32
OWNER_CHANGES_MAX: Final = 16
"""How often one member may change the network's secret. Later changes are ignored, except from leaders."""
OTHERS_CHANGES_MAX: Final = 64
"""How often all members who have never led the network may change its secret, in total."""
HELD_MAX: Final = 256
"""The maximum number of network secrets that a node keeps. A stranger can make it try all, at 12 µs each."""
ASKED_MAX: Final = 64
AFTER_MAX: Final = 64

HAS_NEWER: Final = "newer-secret"
"""A handshake flag which says that the session used an old secret, and serves to fetch the newest secret."""

Rank: TypeAlias = tuple[int, bytes]
"""The sort key of a network secret: its number, then the digest of the statement that introduced it."""
_UNKNOWN: Final[Rank] = (-1, b"")


class SecretChange(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement that the network has a new secret. Secrets are identified by their hashes."""

    number: Annotated[int, Meta(ge=1, lt=2**53)]
    commitment: Hash32
    replaces: Hash32
    created: Seconds
    after: Annotated[tuple[Hash32, ...], Meta(max_length=AFTER_MAX)] = ()
    """The digests of statements, such as revocations, that a node must know before it accepts the new secret.

    The node could otherwise pass the secret on to a revoked device.
    """
    final: bool = False
    """Whether nodes of the previous release must refuse the nodes that cannot take a new secret, as this one does.

    Such a statement repeats the commitment of the newest secret.
    """


class SecretAuthorities(Protocol):
    """The facts about members and leaders that decide who may rotate the network's shared secret.

    The roster (`capsa.core.members.roster`) provides them.
    """

    @property
    def leaders(self) -> Collection[OwnerId]: ...

    def is_member(self, owner: OwnerId) -> bool: ...


class SecretOrder(msgspec.Struct, frozen=True):
    """The order of a network's secrets from old to new. All nodes with the same statements agree on it."""

    ranks: Mapping[bytes, Rank] = {}
    ended: Rank = _UNKNOWN
    """The sort key below which the network's old shared secrets are retired, and refused for ordinary sessions."""
    changes: Mapping[OwnerId, int] = {}
    """The number of valid changes of the network's secret that each owner has made."""

    def rank(self, commitment: bytes) -> Rank:
        """Return the key that sorts a network secret from old to new, given its hash. Unknown secrets sort first."""
        return self.ranks.get(commitment, _UNKNOWN)

    @property
    def newest(self) -> tuple[int, bytes]:
        """Return the sequence number and the hash of the network's newest secret; `(0, b"")` if it never changed."""
        if not self.ranks:
            return 0, b""
        commitment = max(self.ranks, key=self.rank)
        return self.rank(commitment)[0], commitment

    @property
    def final(self) -> bool:
        """Whether all secrets but the newest are retired, and no longer accepted for ordinary sessions."""
        return self.ended[0] == self.newest[0]


def commit(network: NetworkId | bytes, secret: bytes) -> bytes:
    """Return the commitment to a network secret: a 32-byte hash that statements publish in its place."""
    return blake3(length_prefixed(Label.NETWORK_SECRET.encode(), network, secret)).digest()


def change_secret(key: SigningKey, network: NetworkId, change: SecretChange) -> Signed:
    """Sign a change of the network's secret with an owner's key."""
    return sign(key, KIND_SECRET, network, encode(change))


def read_change(signed: Signed) -> SecretChange | None:
    """Decode a change of the network's secret; None for another kind of statement, or for a newer format."""
    if signed.kind != KIND_SECRET:
        return None
    try:
        return decode(SecretChange, signed.body, size_max=STATEMENT_SIZE_MAX, grows=True)
    except FormatError:
        return None


def order_secrets(
    statements: Iterable[Signed], roster: SecretAuthorities, knows: Callable[[bytes], bool]
) -> SecretOrder:
    """Sort the network's secrets from old to new, by the changes that current members have signed.

    `knows` tests whether the statement with a given digest is known. The number of changes for each member is limited,
    and a revoked member's changes no longer count.
    """
    signed = ((digest(one), OwnerId(one.signer), change) for one in statements if (change := read_change(one)))
    found = [(change.number, name, owner, change) for name, owner, change in signed if roster.is_member(owner)]
    ranks: dict[bytes, Rank] = {}
    replaced: dict[bytes, Rank] = {}
    ended, changes = _UNKNOWN, Counter[OwnerId]()
    for number, name, owner, change in sorted(found, key=lambda each: each[:2]):
        others = changes.total() - sum(changes[leader] for leader in set(roster.leaders))
        if owner not in roster.leaders and (changes[owner] >= OWNER_CHANGES_MAX or others >= OTHERS_CHANGES_MAX):
            continue
        changes[owner] += 1
        if not all(map(knows, change.after)):
            continue
        ranks[change.commitment] = (number, name)
        replaced[change.replaces] = (number - 1, b"")
        if change.final:
            ended = (number, b"")
    return SecretOrder({**replaced, **ranks}, ended, changes)


def repeat_change(
    before: SecretOrder, after: SecretOrder, *, needs: Iterable[bytes], created: int
) -> SecretChange | None:
    """Build a record that keeps the network's newest secret in force when the member who introduced it is revoked.

    Returns None if no record is needed. `before` and `after` are the orders of the secrets without and with the
    revocation. `needs` has the digests of the membership statements that a node must know before it accepts the secret.

    The sequence number continues from the changes that remain valid. Otherwise a revoked member could use up
    everybody's numbers.
    """
    number, commitment = before.newest
    if not number or (commitment, before.final) == (after.newest[1], after.final):
        return None
    earlier = sorted(before.ranks, key=before.rank)[-2:][0]
    return SecretChange(after.newest[0] + 1, commitment, earlier, created, tuple(needs)[:AFTER_MAX], before.final)


class GetSecrets(Request["Secrets"], frozen=True, array_like=True):
    """Ask a member for the network's shared secrets with these hashes (`commitments`), or else for the newest."""

    code = 74
    commitments: Annotated[tuple[Id, ...], Meta(max_length=ASKED_MAX)] = ()


class Secrets(Message, frozen=True, array_like=True):
    """The reply to `GetSecrets`: those of the requested network secrets that the sender has."""

    code = 75
    secrets: Annotated[tuple[Id, ...], Meta(max_length=ASKED_MAX)]

    def __repr__(self) -> str:
        return f"Secrets({len(self.secrets)})"


class TakeSecret(Request[Pong], frozen=True, array_like=True):
    """Send the network's newest shared secret to a member, who replies with `Pong` once the secret is saved."""

    code = 76
    secret: Id

    def __repr__(self) -> str:
        return "TakeSecret()"


class ChangeSecret(Request["SecretChanged"], frozen=True, array_like=True):
    """Have the local node store a new network secret, publish its statement, and send it to connected members.

    A statement without a secret retires the older secrets. Without either, nothing changes.
    """

    code = 218
    statement: Annotated[bytes, Meta(max_length=STATEMENT_SIZE_MAX)] = b""
    secret: Annotated[bytes, Meta(max_length=SECRET_SIZE)] = b""

    def __repr__(self) -> str:
        return "ChangeSecret()"


class SecretChanged(Message, frozen=True, array_like=True):
    """The reply to `ChangeSecret`: the node's newest network secret, and how far it has spread."""

    code = 219
    secret: Id
    taken: Count
    """The number of other nodes that have just accepted the secret."""
    # The remaining fields are unused, but a command of the previous release requires them.
    outdated: Annotated[tuple[NamedNode, ...], Meta(max_length=LIST_MAX)] = ()
    number: Count = 0
    final: bool = False

    def __repr__(self) -> str:
        return f"SecretChanged(taken={self.taken})"
