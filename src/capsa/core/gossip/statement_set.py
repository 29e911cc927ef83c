"""The set of statements that a node keeps, including those that it does not understand, and its limits.

The limits are such that all nodes come to keep the same. Statements of strangers and of revoked members share a little
room; if it is full, those with the highest digests go (`fitting`).
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, Generic, Protocol, TypeAlias, TypeVar

from msgspec import Struct

from capsa.core.gossip.values import Statement, Unread
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.members.statements import KIND_NAMING
from capsa.core.signatures import Signed

STATEMENTS_SIZE_MAX: Final = 16 * 1024 * 1024
"""Bytes of statements: some sixty thousand. Further ones are ignored, except the leader's, who could not revoke a
flooding member otherwise."""
SHARE_SIZE_MAX: Final = 256 * 1024
"""Bytes of what one member states with all its devices, except what proves a membership. The oldest stay: so
what is dropped changes nothing for others, and all nodes keep the same."""
JOINS_SIZE_MAX: Final = 2 * 1024
"""Bytes of what one invite's key signed, except what proves a membership: several joins."""
STRANGERS_SIZE_MAX: Final = 1024 * 1024
"""Bytes of statements that neither come from members nor affect who is one: more than one message carries, so that the
order in which statements come does not matter."""
UNREAD_SIZE_MAX: Final = 256 * 1024
"""Bytes of values not understood that are kept of each member, with all its devices."""
UNREAD_TOGETHER_MAX: Final = 16 * 1024 * 1024
"""Bytes of values not understood that are kept of all members."""
_DECLINED_MAX: Final = 65_536


class Item(Struct, frozen=True):
    """A value by its digest, its size in bytes, and the account that the size counts for."""

    digest: bytes
    account: bytes
    size: int


def fitting(items: Iterable[Item], *, account_size_max: int, size_max: int) -> set[bytes]:
    """Return the digests of the values that stay, when no account and not all together may have more bytes.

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
        """Whether a statement may have a say in who is a member."""
        ...

    def answers_for(self, digest: bytes, signer: bytes) -> bytes | None:
        """Return the member, or the one-time key, whose share of the room a statement uses; None if it stays anyway."""
        ...

    def comes_too_late(self, signed: Signed) -> bool:
        """Whether a statement not known so far would change who followed a former leader."""
        ...


R = TypeVar("R", bound=Members)
Kept: TypeAlias = Statement | Unread


class StatementSet(Generic[R]):
    """The statements of one node, by digest. `evaluate` derives the roster from them (`Roster.evaluate`)."""

    def __init__(self, network: NetworkId, evaluate: Callable[[NetworkId, Iterable[Signed]], R]) -> None:
        self._network = network
        self._evaluate = evaluate
        self._roster: R | None = None
        self._statements: dict[bytes, Statement] = {}
        self._size = 0
        self._certified: set[tuple[bytes, bytes]] = set()
        self._signers: set[bytes] = set()
        self._unread: dict[bytes, Unread] = {}
        self._declined: dict[bytes, None] = {}
        self._refused: dict[bytes, tuple[int, bytes]] = {}
        """By signer, the time and digest of the oldest statement for which its member had no room."""
        self._flooding: set[OwnerId] = set()

    @property
    def roster(self) -> R:
        """Return the members according to the statements; evaluated again only after they changed."""
        if self._roster is None:
            self._roster = self._evaluate(self._network, (each.signed for each in self._statements.values()))
        return self._roster

    def __contains__(self, digest: bytes) -> bool:
        return digest in self._statements or digest in self._unread

    def items(self) -> list[tuple[bytes, Kept]]:
        """Return all that is kept, in the order of digests."""
        kept: dict[bytes, Kept] = {**self._statements, **self._unread}
        return sorted(kept.items(), key=lambda item: item[0])

    def names(self) -> Iterator[bytes]:
        """Yield the digests of what is kept, and of what was declined since then, so that peers do not repeat it."""
        yield from self._statements
        yield from self._unread
        yield from self._declined

    def flooding(self) -> frozenset[OwnerId]:
        """Return the members who stated more than they have room for since this node started."""
        return frozenset(owner for owner in self._flooding if self.roster.is_member(owner))

    def certifies(self, owner: OwnerId, device: NodeId) -> bool:
        """Whether an owner ever said that this device is its own."""
        return (owner, device) in self._certified

    def take(self, new: Mapping[bytes, Kept]) -> tuple[list[Kept], list[bytes]]:
        """Take in verified values; return those that are kept, and the digests of earlier ones that make room.

        All are examined together: a statement may come before the one that makes its signer a member.
        """
        before: dict[bytes, Kept] = {**self._statements, **self._unread}
        new = {digest: value for digest, value in new.items() if digest not in before and not self._late(value)}
        # What is refused and enables nothing known has no effect: else each further one would have all evaluate anew.
        for digest, value in new.items() if not all(map(self._is_refused, new, new.values())) else ():
            if isinstance(value, Unread):
                self._unread[digest] = value
            elif self._size + len(value.blob) <= STATEMENTS_SIZE_MAX or value.signed.signer == self._leader():
                self._add(digest, value)
        self._let_strangers_go()
        refused = self._hold_to_shares()
        self._let_unread_go()
        gone = [digest for digest in before if digest not in self]
        kept = [value for digest, value in new.items() if digest in self]
        if gone or kept:
            self._declined.clear()
            self._refused.clear()
        self._refused |= refused
        left_out = {digest: value for digest, value in {**before, **new}.items() if digest not in self}
        # What may have an effect together with something else has to come again with that.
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

    def _let_strangers_go(self) -> None:
        if self._size <= STRANGERS_SIZE_MAX:
            return
        strangers = [
            Item(digest, b"", len(statement.blob))
            for digest, statement in self._statements.items()
            if not self.roster.matters(digest, statement.signed.signer)
        ]
        stay = fitting(strangers, account_size_max=STRANGERS_SIZE_MAX, size_max=STRANGERS_SIZE_MAX)
        self._drop({item.digest for item in strangers} - stay)

    def _leader(self) -> bytes:
        return self.roster.leader if self._statements else b""

    def _is_refused(self, digest: bytes, value: Kept) -> bool:
        refused = self._refused.get(value.signed.signer)
        if not isinstance(value, Statement) or refused is None or (value.created, digest) < refused:
            return False
        return not self._enables(value)

    def _enables(self, value: Kept) -> bool:
        """Whether anything known may count on the strength of a statement."""
        return isinstance(value, Statement) and (value.enables in self._signers or value.enables in self._statements)

    def _hold_to_shares(self) -> dict[bytes, tuple[int, bytes]]:
        """Let go of each member's youngest statements that have no room in its share; return the oldest by signer."""
        refused: dict[bytes, tuple[int, bytes]] = {}
        if self._size <= SHARE_SIZE_MAX:
            return refused
        said: defaultdict[bytes, list[tuple[int, bytes]]] = defaultdict(list)
        for digest, statement in self._statements.items():
            owner = self.roster.answers_for(digest, statement.signed.signer)
            if owner is not None:
                said[owner].append((statement.created, digest))
        gone: set[bytes] = set()
        for owner, ages in said.items():
            is_member = self.roster.is_member(OwnerId(owner))
            room = SHARE_SIZE_MAX if is_member else JOINS_SIZE_MAX
            for age in sorted(ages):
                statement = self._statements[age[1]]
                room -= len(statement.blob)
                if room < 0:  # what follows goes, too, though it may be smaller: else the order of arrival would matter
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

    def _let_unread_go(self) -> None:
        """Keep what present members and their devices signed, as far as there is room.

        The leader has a room of its own: made-up members could push out a change of the secret otherwise.
        """
        accounts = {digest: self._account(value.signed.signer) for digest, value in self._unread.items()}
        items = [Item(digest, owner, len(self._unread[digest].blob)) for digest, owner in accounts.items() if owner]
        leaders = [item for item in items if item.account == self._leader()]
        others = [item for item in items if item.account != self._leader()]
        stay = fitting(others, account_size_max=UNREAD_SIZE_MAX, size_max=UNREAD_TOGETHER_MAX)
        stay |= fitting(leaders, account_size_max=UNREAD_SIZE_MAX, size_max=UNREAD_SIZE_MAX)
        self._unread = {digest: value for digest, value in self._unread.items() if digest in stay}

    def _account(self, signer: bytes) -> OwnerId | None:
        """Return the member whose share of the room is used by what this key signs."""
        owner = OwnerId(signer)
        return owner if self.roster.is_member(owner) else self.roster.owner_of(NodeId(signer))
