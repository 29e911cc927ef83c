"""The membership statements that a node keeps, including those that it does not understand, and their quotas.

The quotas are applied so that all nodes converge on the same set. Statements of strangers and of revoked members share
one small quota. If it is exceeded, those with the highest digests are dropped.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, Protocol, TypeAlias

from msgspec import Struct

from capsa.core.gossip.values import Statement, UnknownValue
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.members.statements import KIND_NAMING
from capsa.core.signatures import Signed

STATEMENTS_SIZE_MAX: Final = 16 * 1024 * 1024
"""The maximum total bytes of membership statements that a node keeps, which is about sixty thousand statements.

The leader's statements are exempt, so that the leader can still revoke a member who floods the network.
"""
SHARE_SIZE_MAX: Final = 256 * 1024
"""The quota in bytes for the statements of one member and its devices, except those that prove a membership.

The oldest statements stay. So dropping one changes nothing for others, and all nodes keep the same set.
"""
JOINS_SIZE_MAX: Final = 2 * 1024
"""The quota in bytes for the statements that one invite's key has signed, except those that prove a membership.

This is enough for several joins.
"""
STRANGERS_SIZE_MAX: Final = 1024 * 1024
"""The quota in bytes for statements that neither come from members nor affect who is a member.

It is more than one message carries, so that the order in which statements arrive does not matter.
"""
UNREAD_SIZE_MAX: Final = 256 * 1024
"""The quota in bytes, for each member, of signed values in a format that this release does not understand."""
UNREAD_TOGETHER_MAX: Final = 16 * 1024 * 1024
"""The total quota in bytes of signed values in a format that this release does not understand."""
_DECLINED_MAX: Final = 65_536


class Item(Struct, frozen=True):
    """A gossip value's charge against a quota: its digest, the account that is charged, and its size in bytes."""

    digest: bytes
    account: bytes
    size: int


def select_within_quotas(items: Iterable[Item], *, account_size_max: int, size_max: int) -> set[bytes]:
    """Select the values to keep within a quota for each account and a total quota, and return their digests.

    The lowest digests stay, in whatever order the values came. So when two nodes compare their sets, either these are
    the same, or one node gains a value with a lower digest than all that it loses: every exchange ends.
    """
    taken: Counter[bytes] = Counter()
    together = 0
    stay: set[bytes] = set()
    for item in sorted(items, key=lambda item: item.digest):
        if taken[item.account] + item.size <= account_size_max and together + item.size <= size_max:
            taken[item.account] += item.size
            together += item.size
            stay.add(item.digest)
    return stay


class Members(Protocol):
    """The part of a roster (`capsa.core.members.roster`) that gossip uses."""

    @property
    def leader(self) -> OwnerId:
        """Return the owner who can revoke any other."""
        ...

    def is_member(self, owner: OwnerId) -> bool:
        """Whether this owner is in the network."""
        ...

    def owner_of(self, node: NodeId) -> OwnerId | None:
        """Return the member who owns this device; None if no member does, or it is revoked."""
        ...

    def matters(self, digest: bytes, signer: bytes) -> bool:
        """Whether a statement may affect who is a member."""
        ...

    def quota_account_of(self, digest: bytes, signer: bytes) -> bytes | None:
        """Return the member or invite key whose quota a statement is charged to; None if the statement is exempt."""
        ...

    def comes_too_late(self, signed: Signed) -> bool:
        """Whether a signed membership record must be ignored, because it would alter a past change of the leader."""
        ...


Kept: TypeAlias = Statement | UnknownValue


class StatementSet[R: Members]:
    """The membership statements that one node keeps, within their quotas. `evaluate` derives the roster from them."""

    def __init__(self, network: NetworkId, evaluate: Callable[[NetworkId, Iterable[Signed]], R]) -> None:
        self._network = network
        self._evaluate = evaluate
        self._roster: R | None = None
        self._statements: dict[bytes, Statement] = {}
        self._size = 0
        self._certified: set[tuple[bytes, bytes]] = set()
        self._signers: set[bytes] = set()
        self._unread: dict[bytes, UnknownValue] = {}
        self._declined: dict[bytes, None] = {}
        self._refused: dict[bytes, tuple[int, bytes]] = {}
        """For each signer, the time and digest of its oldest statement that was dropped for exceeding a quota."""
        self._flooding: set[OwnerId] = set()

    @property
    def roster(self) -> R:
        """Return the network's members, as computed from the signed membership records and cached until they change."""
        if self._roster is None:
            self._roster = self._evaluate(self._network, (each.signed for each in self._statements.values()))
        return self._roster

    def __contains__(self, digest: bytes) -> bool:
        return digest in self._statements or digest in self._unread

    def items(self) -> list[tuple[bytes, Kept]]:
        """Return all kept statements and unknown values with their digests, sorted by digest."""
        kept: dict[bytes, Kept] = {**self._statements, **self._unread}
        return sorted(kept.items(), key=lambda item: item[0])

    def names(self) -> Iterator[bytes]:
        """Yield the digests of all kept and recently declined values, so that peers do not send these again."""
        yield from self._statements
        yield from self._unread
        yield from self._declined

    def flooding(self) -> frozenset[OwnerId]:
        """Return the members whose statements have exceeded their quota since this node started."""
        return frozenset(owner for owner in self._flooding if self.roster.is_member(owner))

    def certifies(self, owner: OwnerId, device: NodeId) -> bool:
        """Whether an owner ever said that this device is its own."""
        return (owner, device) in self._certified

    def take(self, new: Mapping[bytes, Kept]) -> tuple[list[Kept], list[bytes]]:
        """Add verified membership records (statements), given by their digests, and enforce the size quotas.

        Returns the new records that were kept, and the digests of earlier records that were evicted. All are examined
        together, because a record may come before the one that makes its signer a member.
        """
        before: dict[bytes, Kept] = {**self._statements, **self._unread}
        new = {digest: value for digest, value in new.items() if digest not in before and not self._late(value)}
        # If all new values would be refused anyway, skip them. Otherwise a flood would make every node evaluate the
        # roster again for each statement.
        for digest, value in new.items() if not all(map(self._is_refused, new, new.values(), strict=True)) else ():
            if isinstance(value, UnknownValue):
                self._unread[digest] = value
            elif self._size + len(value.blob) <= STATEMENTS_SIZE_MAX or value.signed.signer == self._leader():
                self._add(digest, value)
        self._limit_strangers()
        refused = self._enforce_member_quotas()
        self._limit_unknown_values()
        gone = [digest for digest in before if digest not in self]
        kept = [value for digest, value in new.items() if digest in self]
        if gone or kept:
            self._declined.clear()
            self._refused.clear()
        self._refused |= refused
        left_out = {digest: value for digest, value in {**before, **new}.items() if digest not in self}
        # A dropped statement that authorizes another is not marked as declined, so that peers send it again.
        self._declined |= dict.fromkeys(digest for digest, value in left_out.items() if not self._enables(value))
        for digest in list(self._declined)[_DECLINED_MAX:]:
            del self._declined[digest]
        return kept, gone

    def _late(self, value: Kept) -> bool:
        return (
            isinstance(value, Statement)
            and value.signed.kind == KIND_NAMING
            and self.roster.comes_too_late(value.signed)
        )

    def _add(self, digest: bytes, statement: Statement) -> None:
        self._statements[digest] = statement
        self._size += len(statement.blob)
        self._signers.add(statement.signed.signer)
        if statement.certifies:
            self._certified.add(statement.certifies)
        self._roster = None

    def _limit_strangers(self) -> None:
        if self._size <= STRANGERS_SIZE_MAX:
            return
        strangers = [
            Item(digest, b"", len(statement.blob))
            for digest, statement in self._statements.items()
            if not self.roster.matters(digest, statement.signed.signer)
        ]
        stay = select_within_quotas(strangers, account_size_max=STRANGERS_SIZE_MAX, size_max=STRANGERS_SIZE_MAX)
        self._drop({item.digest for item in strangers} - stay)

    def _leader(self) -> bytes:
        return self.roster.leader if self._statements else b""

    def _is_refused(self, digest: bytes, value: Kept) -> bool:
        refused = self._refused.get(value.signed.signer)
        if not isinstance(value, Statement) or refused is None or (value.created, digest) < refused:
            return False
        return not self._enables(value)

    def _enables(self, value: Kept) -> bool:
        """Whether a signed membership record may authorize a known signer or record, and so must not be refused."""
        return isinstance(value, Statement) and (value.enables in self._signers or value.enables in self._statements)

    def _enforce_member_quotas(self) -> dict[bytes, tuple[int, bytes]]:
        """Drop each member's newest signed membership records that exceed its size quota, to limit flooding.

        Returns the creation time and the digest of the oldest dropped record of each signer.
        """
        refused: dict[bytes, tuple[int, bytes]] = {}
        if self._size <= SHARE_SIZE_MAX:
            return refused
        said: defaultdict[bytes, list[tuple[int, bytes]]] = defaultdict(list)
        for digest, statement in self._statements.items():
            owner = self.roster.quota_account_of(digest, statement.signed.signer)
            if owner is not None:
                said[owner].append((statement.created, digest))
        gone: set[bytes] = set()
        for owner, ages in said.items():
            is_member = self.roster.is_member(OwnerId(owner))
            room = SHARE_SIZE_MAX if is_member else JOINS_SIZE_MAX
            for age in sorted(ages):
                statement = self._statements[age[1]]
                room -= len(statement.blob)
                # Later statements are dropped too, even if smaller, so that the order of arrival does not matter.
                if room < 0:
                    gone.add(age[1])
                    signer = statement.signed.signer
                    refused[signer] = min(age, refused.get(signer, age))
                    if is_member:
                        self._flooding.add(OwnerId(owner))
        self._drop(gone)
        return refused

    def _drop(self, gone: set[bytes]) -> None:
        if gone:
            left = {digest: statement for digest, statement in self._statements.items() if digest not in gone}
            self._statements, self._size, self._certified, self._signers = {}, 0, set(), set()
            for digest, statement in left.items():
                self._add(digest, statement)

    def _limit_unknown_values(self) -> None:
        """Drop the values of unknown format that exceed their quotas, or that no current member has signed.

        The leader has a separate quota, because fake members could otherwise evict a change of the network's secret.
        """
        accounts = {digest: self._account(value.signed.signer) for digest, value in self._unread.items()}
        items = [Item(digest, owner, len(self._unread[digest].blob)) for digest, owner in accounts.items() if owner]
        leaders = [item for item in items if item.account == self._leader()]
        others = [item for item in items if item.account != self._leader()]
        stay = select_within_quotas(others, account_size_max=UNREAD_SIZE_MAX, size_max=UNREAD_TOGETHER_MAX)
        stay |= select_within_quotas(leaders, account_size_max=UNREAD_SIZE_MAX, size_max=UNREAD_SIZE_MAX)
        self._unread = {digest: value for digest, value in self._unread.items() if digest in stay}

    def _account(self, signer: bytes) -> OwnerId | None:
        """Return the member whose quota is charged for the values that a signing key signs."""
        owner = OwnerId(signer)
        return owner if self.roster.is_member(owner) else self.roster.owner_of(NodeId(signer))
