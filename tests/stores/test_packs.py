"""A block that thousands of claims cover: the index's work does not grow with the square of their number."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import apsw
import pytest

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.ids import ClaimId, block_id
from capsa.core.keys import Ed25519Key
from capsa.core.store.segments import NO_CLAIM, RecordHeader, RecordKind
from capsa.stores.index import DecodedPayload, Index
from capsa.stores.tables.queries import Place
from capsa.testing.store_cast import ALICE, HOME, NETWORK, START, release_of

NOW = int(START)
PACK, OTHER = block_id(b"pack"), block_id(b"other")
MANY = 500


def claim_of(number: int) -> ClaimId:
    return ClaimId(b"packed" + number.to_bytes(10, "big"))


class Store:
    """An index with a pack that came under the first claim."""

    def __init__(self) -> None:
        self.connection = apsw.Connection(":memory:")
        self.index = Index(self.connection)
        self.commit(RecordKind.BLOCK, PACK, None, claim_of(0))

    def commit(self, kind: RecordKind, name: bytes, value: DecodedPayload, claim: bytes = NO_CLAIM) -> None:
        self.index.commit([(RecordHeader(kind, 100, name, claim, NOW), Place(1, 100, 100), value)], [])

    def claim(self, numbers: Iterable[int], others=(), key=ALICE) -> ClaimPart:
        items = [
            ClaimItem(claim_of(number), 2, 0, (OTHER if number in others else PACK,), (100,)) for number in numbers
        ]
        part = make_part(key, NETWORK, HOME, 0, items)
        self.commit(RecordKind.CLAIM, part.digest, part)
        return part

    def release(self, numbers: Iterable[int]) -> None:
        note = release_of(*map(claim_of, numbers))
        self.commit(RecordKind.RELEASE, note.digest, note)

    def hold(self, number: int) -> None:
        self.commit(RecordKind.HOLD, bytes(32), (PACK,), claim_of(number))

    def collectable(self):
        return self.index.collectable(NOW, retained=True, limit=9)

    def steps(self, work: Callable[[], object]) -> int:
        """Return how many instructions SQLite takes for some work."""
        taken = []
        self.connection.set_progress_handler(lambda: bool(taken.append(10)), 10)
        work()
        self.connection.set_progress_handler(None)
        return sum(taken)


def test_a_pack_goes_with_its_last_claim_and_counts_once():
    store = Store()
    store.claim(range(MANY))
    store.claim(range(MANY, 2 * MANY))
    assert store.index.size_of(ALICE.public) == 100
    assert store.index.stats(None).claims == 2 * MANY
    store.release(range(MANY, 2 * MANY))
    store.release(set(range(MANY)) - {7})
    assert store.collectable() == []
    store.release([7])
    assert store.collectable() == [PACK]
    assert store.index.bin_shares(NOW) == [(ALICE.public, 100, NOW)]


def test_one_claim_of_its_owner_shows_that_a_pack_is_covered():
    store = Store()
    store.claim(range(MANY))
    store.claim([MANY], others=[MANY], key=Ed25519Key(bytes(32)))

    def covered():
        return store.index.coverage.covered([PACK, OTHER], ALICE.public)

    assert store.steps(covered) < MANY
    store.release(range(MANY - 1))
    assert covered() == {PACK}
    store.release([MANY - 1])
    assert covered() == set()


def test_a_release_leaves_one_candidate_for_a_pack_and_so_does_its_return_from_the_bin():
    store = Store()
    store.claim(range(MANY))
    store.release(range(MANY))
    assert store.connection.execute("SELECT count(*) FROM candidates").get == 1
    store.commit(RecordKind.BIN, bytes(32), (PACK,))
    store.hold(MANY)
    assert store.connection.execute("SELECT count(*) FROM candidates").get == 1


def test_the_collector_looks_at_a_pack_once_however_many_releases_there_were():
    store = Store()
    store.claim(range(MANY))
    store.release(range(MANY - 50))
    for number in range(MANY - 50, MANY):
        store.release([number])
    store.connection.execute("INSERT OR IGNORE INTO candidates SELECT item FROM items")  # as earlier releases did
    assert store.steps(store.collectable) < 50 * MANY


@pytest.mark.parametrize(
    "work",
    [
        pytest.param(lambda store: store.index.claimed([PACK]), id="claimed"),
        pytest.param(lambda store: store.index.kept([PACK], NOW), id="kept"),
        pytest.param(lambda store: store.index.needing_hold(claim_of(9999), [PACK], NOW), id="unheld"),
        pytest.param(lambda store: store.hold(9999), id="hold"),
        pytest.param(lambda store: store.index.settle_pending(0, 9), id="settle"),
    ],
)
def test_the_released_claims_of_a_pack_in_use_are_not_read(work):
    store = Store()
    store.claim(range(MANY))
    store.release(range(MANY - 1))
    store.hold(8888)
    assert store.steps(lambda: work(store)) < MANY


def test_a_pack_is_pending_under_each_claim_until_a_part_of_that_claim_covers_it():
    store = Store()
    store.hold(1)
    store.hold(2)
    store.claim([1, 3, 0, 4], others={1})
    assert [bool(store.index.held(claim_of(number), [PACK])) for number in range(3)] == [False, True, True]
    store.index.settle_pending(0, 9)
    assert [bool(store.index.held(claim_of(number), [PACK])) for number in range(3)] == [False, False, True]


def test_parts_that_share_a_pack_are_found_without_a_search_for_each_claim():
    store = Store()
    first = store.claim([0])
    for number in range(50):
        store.claim([9000 + number], others={9000 + number})
    second = store.claim(range(1, MANY))
    store.claim([7000])
    store.claim([7001], key=Ed25519Key(b"o" * 32))
    last = store.claim([7002])
    store.release([7000])
    assert store.index.parts_sharing(first.digest, [PACK]) == [second.digest, last.digest]
    assert store.steps(lambda: store.index.parts_sharing(first.digest, [PACK])) < 50 * MANY
