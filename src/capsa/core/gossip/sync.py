"""Gossip: synchronise the statements, node records and heads of all members by exchanging `Sync` messages.

Each node has three sets that only grow (except that a newer record replaces an older one, and `heads.keep` drops old
heads). Sums over the sets tell at little cost whether two nodes have the same. If not, two messages each way make
their sets equal, as long as they fit into a message; of larger ones, the shards that differ are compared one by one.
Everything is verified before it is kept, and a peer that sends invalid data is reported. Valid data that is not
understood is kept within bounds, and passed on unchanged (`capsa.core.gossip.values`). Records and heads of unknown
members are ignored without blame: the peer may know statements that we lack.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import islice
from operator import itemgetter
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.core.catalog.heads import Head, keep, limit_heads_per_owner
from capsa.core.gossip.statement_set import Kept, Members, StatementSet
from capsa.core.gossip.values import Record, Statement, UnknownValue, Value, check_value, digest_of, read_value
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.messages import LIST_MAX, HeadMark, RecordMark, Sync
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import IntegrityError, ProtocolError

BLOBS_SIZE_MAX: Final = 768 * 1024
"""The maximum bytes of signed values in one gossip message.

The lists of ids take up to 200 KiB more, and the total stays below `BODY_SIZE_MAX`.
"""
HASHED_SHARDS: Final = 32
"""The number of shards for which two nodes exchange hashes, to find out where their gossip state differs."""
SUM_SIZE: Final = 16
_SHARDS_MAX: Final = 65536
RECORDS_MAX: Final = 256
"""The maximum number of node records that are kept for one owner's devices. The most recently signed stay."""


def within(name: bytes, shard: int, shards: int) -> bool:
    """Whether an id belongs to a shard, which is decided by its first two bytes modulo the number of shards."""
    return int.from_bytes(name[:2], "big") % shards == shard


def with_head_request(news: Sync, head: Head) -> Sync:
    """Extend a gossip message so that the reply shows whether the peer has accepted a catalog's root pointer.

    The message asks for the peer's ids in the smallest shard that contains `head`.
    """
    return replace(news, shard=int.from_bytes(head.digest[:2], "big"), shards=_SHARDS_MAX)


class GossipList:
    """A sorted snapshot of a node's gossip state, with hashes by which two nodes find out where they differ.

    `names` are the digests of all statements and unknown values, including the declined values.
    """

    def __init__(
        self,
        said: Sequence[tuple[bytes, Kept]],
        names: Sequence[bytes],
        records: Sequence[Record],
        heads: Sequence[Head],
    ) -> None:
        self.said = said
        self.names = names
        self.records = records
        self.heads = heads

    @cached_property
    def shards(self) -> int:
        """Return the number of shards that is needed so that the ids in each shard fit into one message."""
        if max(len(self.names), len(self.records), len(self.heads)) <= LIST_MAX:
            return 1
        by_kind = (self.names, [record.node for record in self.records], [head.digest for head in self.heads])
        counts = [Counter(int.from_bytes(name[:2], "big") for name in names) for names in by_kind]
        shards = 1
        while shards < _SHARDS_MAX and any(_most(each, shards) > LIST_MAX for each in counts):
            shards *= 2
        return shards

    @cached_property
    def sums(self) -> bytes:
        """Return the concatenated hashes of the `HASHED_SHARDS` shards.

        Two nodes with the same values have the same hashes.
        """
        parts = [bytearray() for _ in range(HASHED_SHARDS)]
        for name in self._summed():
            parts[int.from_bytes(name[:2], "big") % HASHED_SHARDS] += name
        return b"".join(blake3(part).digest(SUM_SIZE) for part in parts)

    def differing(self, sums: bytes) -> list[int]:
        """Return the indexes of the shards whose hashes differ from another node's hashes."""
        starts = range(0, len(self.sums), SUM_SIZE)
        return [at // SUM_SIZE for at in starts if self.sums[at : at + SUM_SIZE] != sums[at : at + SUM_SIZE]]

    def _summed(self) -> Iterable[bytes]:
        yield from (digest for digest, _ in self.said)
        yield from (record.node + record.values.incarnation.to_bytes(8, "big") for record in self.records)
        yield from (head.digest for head in self.heads)


def _most(counts: Counter[int], shards: int) -> int:
    together: Counter[int] = Counter()
    for start, count in counts.items():
        together[start % shards] += count
    return max(together.values(), default=0)


def _any(value: Record | Head) -> bool:
    return True


class Learned(Struct, frozen=True):
    """The changes that incoming gossip made to a node's state: the values that were added, ignored or evicted."""

    statements: tuple[Signed, ...] = ()
    records: tuple[Record, ...] = ()
    heads: tuple[Head, ...] = ()
    others: tuple[bytes, ...] = ()
    """The new gossip values of unknown format that must be forwarded separately from the membership statements."""
    outdone: tuple[Head, ...] = ()
    """The incoming catalog heads that were not kept, for example because newer heads are known."""
    gone: tuple[bytes, ...] = ()
    """The ids of the values that were evicted to meet a quota: digests, or node ids for records."""
    doubtful: tuple[Head, ...] = ()
    """The dropped catalog heads (root pointers) that may reveal a fork, because no known head builds on them.

    A copy of the data directory may have signed them.
    """
    replaced: tuple[Head, ...] = ()
    """The catalog heads that were kept before, and have now been dropped."""

    def __bool__(self) -> bool:
        return bool(self.statements or self.records or self.heads or self.others)

    def news(self) -> Sync:
        """Return a message that forwards the newly learned values, as many as fit. Regular gossip spreads the rest."""
        return Sync(
            statements=tuple(encode_signed(signed) for signed in self.statements[:LIST_MAX]),
            records=tuple(record.signed for record in self.records if not record.grown)[:LIST_MAX],
            heads=tuple(head.signed for head in self.heads if not head.grown)[:LIST_MAX],
            others=(*self.others, *_grown(self.records, self.heads))[:LIST_MAX],
        )


class Gossip[R: Members]:
    """One node's gossip state (statements, node records and catalog heads), and the protocol that synchronizes it.

    `founding` is the network's signed founding statement, whose digest is the network id. If it is invalid, the errors
    of `learn` are raised. `evaluate` derives the roster from statements (`Roster.evaluate`).
    """

    def __init__(self, founding: bytes, evaluate: Callable[[NetworkId, Iterable[Signed]], R]) -> None:
        self._network = NetworkId(digest_of(founding))
        self._statements = StatementSet(self._network, evaluate)
        self._records: dict[NodeId, Record] = {}
        self._devices = Counter[bytes]()
        """The number of node records that are kept for each owner."""
        self._crowding: set[OwnerId] = set()
        self._heads: dict[bytes, Head] = {}
        self._listed: GossipList | None = None
        self._turn = 0
        self.learn(statements=[founding])

    @property
    def roster(self) -> R:
        """Return the network's members, derived from the signed membership records and cached until more arrive."""
        return self._statements.roster

    def flooding(self) -> frozenset[OwnerId]:
        """Return the members who have exceeded their quota of statements, node records or catalog heads."""
        return self._statements.flooding() | {owner for owner in self._crowding if self.roster.is_member(owner)}

    def statements(self) -> list[Signed]:
        """Return all signed membership records, such as invites and revocations, sorted by digest.

        Records of unknown kinds are included only if a present member signed them.
        """
        return [value.signed for _, value in self._listing().said if _is_statement(value)]

    def statements_after(self, digest: bytes, count: int) -> list[bytes]:
        """Return up to `count` encoded statements whose digests follow the given digest, for listing in pages."""
        said = self._listing().said
        later = islice(said, bisect_right(said, digest, key=itemgetter(0)), None)
        return list(islice((value.blob for _, value in later if _is_statement(value)), count))

    def others(self) -> list[bytes]:
        """Return the kept values of unknown format that are not statements, sorted by digest."""
        return [value.blob for _, value in self._listing().said if not _is_statement(value)]

    def records(self) -> list[Record]:
        """Return the newest self-description (addresses, name and space) of each member's node, sorted by node id."""
        return list(self._listing().records)

    def heads(self) -> list[Head]:
        """Return the signed root pointers of all members' catalogs that this node has, sorted by digest."""
        return list(self._listing().heads)

    def keeps(self, digest: bytes) -> bool:
        """Whether this node's gossip state has a signed value, given its digest or, for a node record, its node id."""
        return digest in self._statements or digest in self._heads or NodeId(digest) in self._records

    def learn(
        self, *, statements: Sequence[bytes] = (), records: Sequence[bytes] = (), heads: Sequence[bytes] = ()
    ) -> Learned:
        """Verify and add signed values from a local source, skipping those that are already known.

        Raises `FormatError` or `SignatureError`, and learns nothing, if any of them cannot be verified.
        """
        return self.take(read_value(blob, self._network) for blob in self._new((*statements, *records, *heads)))

    def absorb(self, sync: Sync, admits: Callable[[Record | Head], bool] = _any) -> Learned:
        """Verify and add the values in a peer's gossip message, skipping any that cannot be read.

        `admits` may refuse new node records and catalog heads for now; peers will send them again. Raises
        `ProtocolError`, and adds nothing, if any value is invalid. A value's envelope tells its kind, whichever field
        it came in.
        """
        blobs = (*sync.statements, *sync.records, *sync.heads, *(sync.others or ()))
        try:
            return self.take((check_value(blob, self._network) for blob in self._new(blobs)), admits)
        except IntegrityError as error:
            raise ProtocolError(f"The other side passed on invalid data: {error.message}") from error

    def take(self, values: Iterable[Value | None], admits: Callable[[Record | Head], bool] = _any) -> Learned:
        """Add verified values.

        Statements go first, because they decide whose node records and catalog heads are kept.
        """
        verified = list(values)
        if verified:
            self._listed = None
        said = {digest_of(value.blob): value for value in verified if isinstance(value, Statement | UnknownValue)}
        kept, gone = self._statements.take(said) if said else ([], [])
        records = [value for value in verified if isinstance(value, Record) and self._keep_record(value, admits)]
        gone += self._limit_records({record.values.owner for record in records})
        before = self._heads
        heads = self._keep_heads([value for value in verified if isinstance(value, Head)], admits)
        return Learned(
            statements=tuple(value.signed for value in kept if _is_statement(value)),
            records=tuple(record for record in records if record.node in self._records),
            heads=heads,
            others=tuple(value.blob for value in kept if not _is_statement(value)),
            outdone=tuple(v for v in verified if isinstance(v, Head) and v.digest not in self._heads),
            gone=tuple(gone),
            doubtful=self._doubtful(before) if before is not self._heads else (),
            replaced=tuple(h for d, h in before.items() if d not in self._heads) if before is not self._heads else (),
        )

    def offer(self) -> Sync:
        """Return a gossip message with the ids of this node's values, so that a peer can send the missing ones.

        If the ids do not fit into one message, each call lists the next shard of them.
        """
        shards = self._listing().shards
        shard, self._turn = self._turn % shards, self._turn + 1
        return self._marks(shard, shards)

    def ask_for_heads(self, owner: OwnerId) -> list[Sync]:
        """Return gossip messages that make a peer send all its catalog heads of an owner, by listing none as known."""
        offers = [self._marks(shard, self._listing().shards) for shard in range(self._listing().shards)]
        return [
            replace(one, head_marks=tuple(mark for mark in one.head_marks if mark.owner != owner)) for one in offers
        ]

    def compare(self) -> Sync:
        """Return a message with hashes of this node's gossip state, by which a peer cheaply detects differences."""
        self._turn += 1
        return replace(self._marks(self._turn % _SHARDS_MAX, _SHARDS_MAX), sums=self._listing().sums)

    def offers(self, reply: Sync) -> list[Sync]:
        """Return the gossip messages that list this node's values wherever a peer's state differs; none if it is equal.

        `reply` is the peer's answer to `compare`, with the hashes of its state. Send the messages in order.
        """
        listing = self._listing()
        if len(reply.sums) != len(listing.sums):
            return [self.offer()]
        parts = listing.differing(reply.sums)
        if not 1 < listing.shards <= HASHED_SHARDS:
            return [self.offer()] if parts else []
        return [replace(self._marks(part, HASHED_SHARDS), sums=listing.sums) for part in parts]

    def answer(self, sync: Sync) -> Sync:
        """Build the reply to a gossip message: the ids of this node's values, and the values that the sender lacks.

        The reply has as many values as fit. Hashes are answered with this node's hashes, and with the ids in the same
        shard.
        """
        room = _MessageBudget(BLOBS_SIZE_MAX)
        statements, others = self._statements_beyond(sync)
        records, heads = self._records_beyond(sync), self._heads_beyond(sync)
        others += _grown(records, heads)
        return replace(
            replace(self._marks(sync.shard, sync.shards), sums=self._listing().sums) if sync.sums else self.offer(),
            statements=room.fill(self._rotated(statements)),
            records=room.fill(self._rotated([record.signed for record in records if not record.grown])),
            heads=room.fill(self._rotated([head.signed for head in heads if not head.grown])),
            others=room.fill(self._rotated(others)),
        )

    def _marks(self, shard: int, shards: int) -> Sync:
        listing = self._listing()
        return Sync(
            statement_marks=tuple(name for name in listing.names if within(name, shard, shards))[:LIST_MAX],
            record_marks=tuple(
                RecordMark(record.node, record.values.incarnation)
                for record in listing.records
                if within(record.node, shard, shards)
            )[:LIST_MAX],
            head_marks=tuple(
                HeadMark(head.owner, head.device, head.sequence, head.digest)
                for head in listing.heads
                if within(head.digest, shard, shards)
            )[:LIST_MAX],
            shard=shard,
            shards=shards,
            others=(),
        )

    def _listing(self) -> GossipList:
        """Return the sorted snapshot of the gossip state, which is cached until new values arrive."""
        if self._listed is None:
            self._listed = GossipList(
                self._statements.items(),
                sorted(self._statements.names()),
                [record for _, record in sorted(self._records.items()) if self._lists(record)],
                [head for _, head in sorted(self._heads.items()) if self.roster.is_member(head.owner)],
            )
        return self._listed

    def _new(self, blobs: Iterable[bytes]) -> list[bytes]:
        """Return the encoded values that are not kept yet, without duplicates."""
        records = {record.signed for record in self._records.values()}
        by_digest = {digest_of(blob): blob for blob in blobs if blob not in records}
        return [blob for d, blob in by_digest.items() if d not in self._statements and d not in self._heads]

    def _keep_record(self, record: Record, admits: Callable[[Record | Head], bool]) -> bool:
        present = self._records.get(record.node)
        if not self._lists(record) or (present and present.values.incarnation >= record.values.incarnation):
            return False
        if not admits(record):
            return False
        if present:
            self._devices[present.values.owner] -= 1
        self._devices[record.values.owner] += 1
        self._records[record.node] = record
        return True

    def _limit_records(self, owners: Iterable[bytes]) -> list[bytes]:
        """Drop the oldest node records of owners who have more than `RECORDS_MAX`, and return those nodes' ids."""
        gone: list[bytes] = []
        for owner in [owner for owner in owners if self._devices[owner] > RECORDS_MAX]:
            mine = [record for record in self._records.values() if record.values.owner == owner]
            mine.sort(key=lambda record: (record.values.incarnation, record.node))
            for record in mine[:-RECORDS_MAX]:
                del self._records[record.node]
                gone.append(record.node)
            self._devices[owner] = RECORDS_MAX
            self._crowding.add(OwnerId(owner))
        return gone

    def _keep_heads(self, checked: list[Head], admits: Callable[[Record | Head], bool]) -> tuple[Head, ...]:
        """Add members' catalog heads, and return those kept.

        Revoked devices count, as their files are still the owner's.
        """
        new = [h for h in checked if self.roster.is_member(h.owner) and self._statements.certifies(*h.chain)]
        if not new:
            return ()
        kept, crowded = limit_heads_per_owner(keep((*self._heads.values(), *new)))
        # Only heads that would be kept are passed to `admits`, because any node can replay an owner's old heads.
        wanted = {head.digest for head in kept}
        refused = {head.digest for head in new if head.digest in wanted and not admits(head)}
        if refused:
            new = [head for head in new if head.digest not in refused]
            kept, crowded = limit_heads_per_owner(keep((*self._heads.values(), *new)))
        self._crowding |= crowded
        self._heads = {head.digest: head for head in kept}
        return tuple(head for head in new if head.digest in self._heads)

    def _doubtful(self, before: Mapping[bytes, Head]) -> tuple[Head, ...]:
        named = {head.previous for head in (*before.values(), *self._heads.values())}
        return tuple(head for digest, head in before.items() if digest not in self._heads and digest not in named)

    def _lists(self, record: Record) -> bool:
        return self.roster.owner_of(record.node) == record.values.owner

    def _statements_beyond(self, sync: Sync) -> tuple[list[bytes], list[bytes]]:
        """Return what a gossip message's sender lacks: the membership statements, and the values of unknown format."""
        has = set(sync.statement_marks)
        beyond = [value for digest, value in self._listing().said if digest not in has and _asked(digest, sync)]
        statements = [value.blob for value in beyond if _is_statement(value)]
        return statements, [value.blob for value in beyond if not _is_statement(value)]

    def _records_beyond(self, sync: Sync) -> list[Record]:
        has: defaultdict[bytes, int] = defaultdict(lambda: -1)
        has.update((mark.node, mark.incarnation) for mark in sync.record_marks)
        newer = (record for record in self._listing().records if record.values.incarnation > has[record.node])
        return [record for record in newer if _asked(record.node, sync)]

    def _heads_beyond(self, sync: Sync) -> list[Head]:
        has = {mark.digest for mark in sync.head_marks}
        return [head for head in self._listing().heads if head.digest not in has and _asked(head.digest, sync)]

    def _rotated(self, blobs: list[bytes]) -> list[bytes]:
        """Rotate a list that exceeds one message, so that values which the peer refuses cannot block the rest."""
        start = self._turn % len(blobs) if sum(map(len, blobs)) > BLOBS_SIZE_MAX or len(blobs) > LIST_MAX else 0
        return blobs[start:] + blobs[:start]


class _MessageBudget:
    """The space left in a message."""

    def __init__(self, size: int) -> None:
        self._size = size

    def fill(self, blobs: Iterable[bytes]) -> tuple[bytes, ...]:
        """Return the first blobs that fit, at most `LIST_MAX`."""
        taken: list[bytes] = []
        for blob in blobs:
            if len(blob) <= self._size and len(taken) < LIST_MAX:
                self._size -= len(blob)
                taken.append(blob)
        return tuple(taken)


def _grown(records: Iterable[Record], heads: Iterable[Head]) -> list[bytes]:
    """Return the encoded node records and catalog heads with newer fields, which nodes of capsa 0.1.0 would reject."""
    return [r.signed for r in records if r.grown] + [h.signed for h in heads if h.grown]


def _is_statement(value: Statement | UnknownValue) -> bool:
    return isinstance(value, Statement) or value.as_statement


def _asked(name: bytes, sync: Sync) -> bool:
    return within(name, sync.shard, sync.shards)
