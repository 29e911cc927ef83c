"""The numbered secrets of a network: which is the newest, and which ones still let an old node in.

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
from capsa.core.messages import LIST_MAX, Count, Id, Message
from capsa.core.signatures import Signed, sign
from capsa.errors import FormatError

KIND_SECRET: Final = "secret"
SECRET_SIZE: Final = 32
OWNER_CHANGES_MAX: Final = 16
"""Changes of one owner that count, those with the lowest numbers; those of who leads or led the network all count."""
OTHERS_CHANGES_MAX: Final = 64
"""Changes that count of all other owners together."""
HELD_MAX: Final = 256
"""Secrets that a node keeps. A stranger can make it try all of them, which takes 12 µs each."""
ASKED_MAX: Final = 64
AFTER_MAX: Final = 64

HAS_NEWER: Final = "newer-secret"
"""Said among the features in a hello: the session was opened with an old secret, and serves to ask for the newest."""

Rank: TypeAlias = tuple[int, bytes]
"""The order of secrets: by number, then by the digest of the statement."""
_UNKNOWN: Final[Rank] = (-1, b"")


class SecretChange(msgspec.Struct, frozen=True, array_like=True):
    """An owner's statement that the network has a new secret, given by its commitment, in place of an earlier one.

    `after` are digests of statements, such as revocations, that a node must know before it takes the secret: it could
    pass it on to a revoked device otherwise. If it is `final`, older secrets open no ordinary session, whatever the
    other node can read; the statement then repeats the commitment of the newest secret.
    """

    number: Annotated[int, Meta(ge=1, lt=2**53)]
    commitment: Hash32
    replaces: Hash32
    created: Seconds
    after: Annotated[tuple[Hash32, ...], Meta(max_length=AFTER_MAX)] = ()
    final: bool = False


class SecretAuthorities(Protocol):
    """The part of a roster (`capsa.core.members.roster`) that decides whose changes count."""

    @property
    def leaders(self) -> Collection[OwnerId]: ...

    def is_member(self, owner: OwnerId) -> bool: ...


class SecretOrder(msgspec.Struct, frozen=True):
    """The secrets of a network by their commitments: the same for all nodes that know the same statements."""

    ranks: Mapping[bytes, Rank] = {}
    ended: Rank = _UNKNOWN
    """Secrets below this rank open ordinary sessions with no node."""
    changes: Mapping[OwnerId, int] = {}
    """How many changes of each owner count."""

    def rank(self, commitment: bytes) -> Rank:
        """Return the place of a secret; that of one which no statement names is the lowest."""
        return self.ranks.get(commitment, _UNKNOWN)

    @property
    def newest(self) -> tuple[int, bytes]:
        """Return the number and the commitment of the newest secret; 0 and nothing if it was never changed."""
        if not self.ranks:
            return 0, b""
        commitment = max(self.ranks, key=self.rank)
        return self.rank(commitment)[0], commitment

    @property
    def final(self) -> bool:
        """Whether secrets before the newest open no ordinary sessions."""
        return self.ended[0] == self.newest[0]


def commit(network: NetworkId | bytes, secret: bytes) -> bytes:
    """Return what a statement says of a secret: 32 bytes, from which it cannot be found."""
    return blake3(length_prefixed(Label.NETWORK_SECRET.encode(), network, secret)).digest()


def change_secret(key: SigningKey, network: NetworkId, change: SecretChange) -> Signed:
    """Sign a change with an owner's key."""
    return sign(key, KIND_SECRET, network, encode(change))


def read_change(signed: Signed) -> SecretChange | None:
    """Return the change in a verified statement; None if it is another statement, or a later version's."""
    if signed.kind != KIND_SECRET:
        return None
    try:
        return decode(SecretChange, signed.body, size_max=STATEMENT_SIZE_MAX, grows=True)
    except FormatError:
        return None


def order_secrets(
    statements: Iterable[Signed], roster: SecretAuthorities, knows: Callable[[bytes], bool]
) -> SecretOrder:
    """Put the secrets in order by the changes that members signed; `knows` tells whether a statement is known.

    A member who signs any number of changes reaches a bound, and can push out only its own: it is revoked, and
    its changes with it.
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
    """Return a change by which the newest secret stays the newest though its signer is revoked; None if it does anyway.

    `before` and `after` are the orders without and with the revocation; `needs` is as `SecretChange.after`. The number
    follows what is left: else a revoked member could use up the numbers of all.
    """
    number, commitment = before.newest
    if not number or (commitment, before.final) == (after.newest[1], after.final):
        return None
    earlier = sorted(before.ranks, key=before.rank)[-2:][0]
    return SecretChange(after.newest[0] + 1, commitment, earlier, created, tuple(needs)[:AFTER_MAX], before.final)


class GetSecrets(Message, frozen=True, array_like=True):
    """Ask a member for the secrets of these commitments; without any, for the newest. The reply is `Secrets`."""

    code = 74
    commitments: Annotated[tuple[Id, ...], Meta(max_length=ASKED_MAX)] = ()


class Secrets(Message, frozen=True, array_like=True):
    """Those that the sender has."""

    code = 75
    secrets: Annotated[tuple[Id, ...], Meta(max_length=ASKED_MAX)]

    def __repr__(self) -> str:
        return f"Secrets({len(self.secrets)})"


class TakeSecret(Message, frozen=True, array_like=True):
    """Hand a member the newest secret. The reply is a `Pong`, once it is kept."""

    code = 76
    secret: Id

    def __repr__(self) -> str:
        return "TakeSecret()"


SECRET_MESSAGES: tuple[type[Message], ...] = (GetSecrets, Secrets, TakeSecret)


class ChangeSecret(Message, frozen=True, array_like=True):
    """Keep this secret, publish the statement that commits to it, and hand it to all connected members.

    Without a secret, the statement ends the time of older ones; without both, nothing changes. The reply is
    `SecretChanged`.
    """

    code = 218
    statement: Annotated[bytes, Meta(max_length=STATEMENT_SIZE_MAX)] = b""
    secret: Annotated[bytes, Meta(max_length=SECRET_SIZE)] = b""

    def __repr__(self) -> str:
        return "ChangeSecret()"


class SecretChanged(Message, frozen=True, array_like=True):
    """The newest secret that the node has, how many others took it just now, and which ones cannot take any.

    `number` is that of the last change, 0 if there was none; `final`: older secrets open no ordinary sessions any more.
    """

    code = 219
    secret: Id
    taken: Count
    outdated: Annotated[tuple[NamedNode, ...], Meta(max_length=LIST_MAX)]
    number: Count
    final: bool

    def __repr__(self) -> str:
        return f"SecretChanged(taken={self.taken})"
