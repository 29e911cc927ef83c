"""The copies of a home's claims in `state.db`: counted by who is there, after any restart."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from unittest import mock

import apsw
import pytest

from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.redundancy import CopyStatus, Redundancy
from capsa.core.ids import ClaimId, NodeId
from capsa.errors import NoSpaceError
from capsa.node.state.copies import COPIES, CopyRecords, HeldBlocks
from capsa.node.state.database import Database
from capsa.node.state.offloaded import OffloadedClaims
from capsa.node.state.tables import State
from capsa.stores.disk import SystemDisk
from tests.node.counted import part_of

BEN, CLEO = NodeId(b"b" * 32), NodeId(b"c" * 32)
FILM, NOTE = ClaimId(b"f" * 16), ClaimId(b"n" * 16)
BOTH = {BEN: HolderStatus.PRESENT, CLEO: HolderStatus.PRESENT}
ASLEEP = {BEN: HolderStatus.PRESENT, CLEO: HolderStatus.OFFLINE}
GONE = {BEN: HolderStatus.PRESENT, CLEO: HolderStatus.LOST}

Reopen = Callable[[], CopyRecords]


@pytest.fixture
def reopen(tmp_path: Path) -> Iterator[Reopen]:
    """The copies of a home, whose `state.db` is opened anew each time."""
    states: list[State] = []

    def open_again() -> CopyRecords:
        while states:
            states.pop().close()
        states.append(State.open(SystemDisk(tmp_path)))
        return states[0].copies

    yield open_again
    states.pop().close()


def asked(copies: CopyRecords, statuses: dict[NodeId, HolderStatus], *claims: ClaimId) -> list[CopyStatus | None]:
    return copies.statuses(claims, statuses)[0]


def test_what_was_just_signed_is_short_until_holders_give_receipts(reopen: Reopen) -> None:
    part = part_of((FILM, 3), (NOTE, 1))
    reopen().expect(part, BOTH)
    assert reopen().under_replicated_count() == 2 and asked(reopen(), BOTH, NOTE) == [CopyStatus(1, 3)]
    reopen().note(part.digest, {BEN: HeldBlocks(0b1111, 0b1111), CLEO: HeldBlocks(0b1111, 0b1011)}, BOTH, 1.0)
    assert asked(reopen(), BOTH, NOTE, FILM) == [CopyStatus(3, 3), CopyStatus(2, 3)]
    assert reopen().under_replicated_claims(part.digest) == [FILM]
    reopen().note(part.digest, {CLEO: HeldBlocks(0b0100, 0b0100)}, BOTH, 2.0)
    assert (reopen().under_replicated_parts(), reopen().holders()) == ([], {BEN: 4, CLEO: 4})


def test_copies_can_wait_that_lost_nodes_may_have_unless_the_home_has_the_last_one(reopen: Reopen) -> None:
    film, note, song = part_of((FILM, 2)), part_of((NOTE, 1)), part_of((ClaimId(b"s" * 16), 1))
    for part in (film, note, song):
        reopen().expect(part, BOTH)
    reopen().note(film.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, GONE, 1.0)
    reopen().note(note.digest, {CLEO: HeldBlocks(1, 1)}, GONE, 1.0)
    reopen().note(song.digest, {BEN: HeldBlocks(1, 1)}, GONE, 1.0)
    assert reopen().under_replicated_parts() == [note.digest, *sorted((film.digest, song.digest))]
    assert reopen().parts_that_can_wait(GONE) == {film.digest}


def test_claims_without_copies_are_listed_in_as_many_steps_as_they_are() -> None:
    def steps_for(count: int) -> int:
        connection, steps = apsw.Connection(""), list[None]()
        database = Database(connection)
        database.script(COPIES)
        copies = CopyRecords(database)
        parts = [part_of((ClaimId(number.to_bytes(16)), 1)) for number in range(count)]
        for part in parts:
            OffloadedClaims(database, copies).expect(part, {part.items[0].claim}, BOTH)
        connection.set_progress_handler(lambda: steps.append(None) or False, 1)
        digest, found = b"", {}
        while (digest_and_claims := copies.without_copies(digest))[0]:
            digest, found[digest] = digest_and_claims
        assert found == {part.digest: [part.items[0].claim] for part in parts}
        return len(steps)

    assert steps_for(40) < 5 * steps_for(10)


def test_what_is_signed_again_keeps_its_copies(reopen: Reopen) -> None:
    """A command repeats what it asked for when the connection to its node breaks."""
    part = part_of((FILM, 2))
    reopen().expect(part, BOTH)
    reopen().note(part.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, BOTH, 1.0)
    reopen().expect(part, BOTH)
    assert reopen().under_replicated_parts() == [] and asked(reopen(), BOTH, FILM) == [CopyStatus(3, 3)]


def test_an_answer_that_came_before_newer_copies_takes_none_away(reopen: Reopen) -> None:
    """A holder was asked while it lacked blocks, and was sent them before its answer was noted."""
    part = part_of((FILM, 2))
    reopen().expect(part, BOTH)
    copies = reopen()
    copies.note(part.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, BOTH, 1.0)
    with copies.asking() as asking:
        copies.note(part.digest, {BEN: HeldBlocks(3, 3)}, BOTH, 2.0)
        copies.note(part.digest, {BEN: HeldBlocks(3, 0, asking)}, BOTH, 3.0)
        copies.lose(BEN, {part.digest: 3}, asking, [part.digest], BOTH)
        assert asked(copies, BOTH, FILM) == [CopyStatus(3, 3)]
        copies.lose(CLEO, {part.digest: 3}, asking, [part.digest], BOTH)
        assert asked(copies, BOTH, FILM) == [CopyStatus(2, 3)]
    with copies.asking() as asking:
        copies.note(part.digest, {BEN: HeldBlocks(1, 0, asking)}, BOTH, 4.0)
    assert asked(copies, BOTH, FILM) == [CopyStatus(1, 3)]


def test_an_answer_counts_for_those_blocks_that_were_not_sent_meanwhile(reopen: Reopen) -> None:
    """Another question found one of the lost blocks first, and it was sent again."""
    part, copies = part_of((FILM, 2)), reopen()
    copies.expect(part, BOTH)
    copies.note(part.digest, {BEN: HeldBlocks(3, 3)}, BOTH, 1.0)
    with copies.asking() as asking:
        copies.note(part.digest, {BEN: HeldBlocks(1, 0)}, BOTH, 2.0)
        copies.note(part.digest, {BEN: HeldBlocks(1, 1)}, BOTH, 3.0)
        copies.note(part.digest, {BEN: HeldBlocks(3, 0, asking)}, BOTH, 4.0)
    assert copies.held(part.digest) == {BEN: 1}


def test_copies_that_are_offline_count_and_lost_ones_do_not(reopen: Reopen) -> None:
    part = part_of((FILM, 2))
    reopen().expect(part, BOTH)
    reopen().note(part.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, BOTH, 1.0)
    assert reopen().statuses([FILM], ASLEEP) == ([CopyStatus(3, 3, 1)], {CLEO})
    assert reopen().statuses([FILM], GONE) == ([CopyStatus(2, 3)], set())
    reopen().recount([part.digest], ASLEEP)
    assert reopen().under_replicated_count() == 0
    reopen().recount([part.digest], GONE)
    assert reopen().under_replicated_summary() == [(2, 3, 1)]
    reopen().recount([part.digest], BOTH)
    assert reopen().under_replicated_count() == 0


def test_the_under_replicated_claims_are_scanned_again_only_after_a_change(reopen: Reopen) -> None:
    copies, part = reopen(), part_of((FILM, 2))
    copies.expect(part, BOTH)
    with mock.patch.object(copies.database, "rows", wraps=copies.database.rows) as queries:
        assert copies.under_replicated_lines() == copies.under_replicated_lines() == [(1, 3, 1, 1, 1)]
    assert queries.call_count == 1
    copies.note(part.digest, {BEN: HeldBlocks(3, 3)}, BOTH, 1.0)
    assert copies.under_replicated_lines() == [(2, 3, 1, 2, 1)]
    copies.end([FILM])
    assert copies.under_replicated_lines() == []


def test_a_holder_that_answers_without_the_blocks_has_them_no_more(reopen: Reopen) -> None:
    part = part_of((FILM, 2))
    reopen().expect(part, BOTH)
    reopen().note(part.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, BOTH, 1.0)
    reopen().note(part.digest, {CLEO: HeldBlocks(3, 0)}, BOTH, 2.0)
    assert reopen().parts_of(CLEO) == [] and [held.held for held in reopen().parts_of(BEN)] == [3]
    assert reopen().under_replicated_claims(part.digest) == [FILM]


def test_of_a_claim_in_several_parts_the_worst_counts(reopen: Reopen) -> None:
    parts = [part_of((FILM, 2), number=number) for number in range(2)]
    for number, part in enumerate(parts):
        reopen().expect(part, BOTH)
        reopen().note(part.digest, {node: HeldBlocks(3, 3) for node in (BEN, CLEO)[: 2 - number]}, BOTH, 1.0)
    assert asked(reopen(), BOTH, FILM) == [CopyStatus(2, 3)]


def test_released_claims_are_counted_no_more_and_are_never_short_again(reopen: Reopen) -> None:
    part = part_of((FILM, 1), (NOTE, 1))
    reopen().expect(part, BOTH)
    reopen().note(part.digest, {BEN: HeldBlocks(3, 3), CLEO: HeldBlocks(3, 3)}, BOTH, 1.0)
    reopen().end([NOTE])
    reopen().recount([part.digest], GONE)
    assert reopen().under_replicated_claims(part.digest) == [FILM] and asked(reopen(), BOTH, NOTE) == [None]
    reopen().end([FILM])
    assert (reopen().holders(), reopen().unknown([part.digest])) == ({}, [part.digest])


def test_what_was_put_before_copies_were_counted_is_assumed_where_it_should_be(reopen: Reopen) -> None:
    part = part_of((FILM, 1), (NOTE, 1))
    assert not reopen().are_counted()
    reopen().adopt(part, [NOTE], {BEN: 3, CLEO: 1}, BOTH)
    reopen().set_counted()
    assert reopen().are_counted() and asked(reopen(), BOTH, FILM, NOTE) == [CopyStatus(3, 3), None]
    assert [held.confirmed for held in reopen().parts_of(BEN)] == [0.0], "until it is asked"


def test_an_offloaded_claim_is_counted_without_the_home_until_it_is_taken_back_or_released(
    reopen: Reopen,
) -> None:
    parts = [part_of((FILM, 2), (NOTE, 1), number=number, copies=1) for number in range(2)]
    for part in parts:
        reopen().expect(part, BOTH)
        reopen().note(part.digest, {BEN: HeldBlocks(7, 7), CLEO: HeldBlocks(7, 3)}, BOTH, 1.0)

    def offloaded() -> OffloadedClaims:
        copies = reopen()
        return OffloadedClaims(copies.database, copies)

    offloaded().add(parts[0].digest, {FILM: (9, 9), NOTE: (9,)}, BOTH)
    assert offloaded().whole([FILM, NOTE]) == {}
    assert asked(reopen(), BOTH, FILM, NOTE) == [CopyStatus(2, 2), CopyStatus(1, 2, at_home=False)]
    assert reopen().under_replicated_claims(parts[0].digest) == [NOTE]
    offloaded().add(parts[1].digest, {FILM: (9, 9)}, BOTH)
    assert offloaded().whole([FILM, NOTE]) == {FILM: Redundancy(1, at_home=False)}
    assert offloaded().of_part(parts[0].digest) == {FILM, NOTE}
    assert offloaded().database.rows("SELECT sum(blocks), sum(size) FROM offloaded") == [(5, 45)]
    offloaded().remove(parts[0].digest, [NOTE], BOTH)
    assert asked(reopen(), BOTH, NOTE) == [CopyStatus(2, 2)]
    assert asked(reopen(), GONE, FILM) == [CopyStatus(1, 2, at_home=False)]
    reopen().end([FILM])
    assert offloaded().parts() == []
    offloaded().add(parts[0].digest, {FILM: (9, 9)}, BOTH)  # it was released meanwhile
    assert offloaded().parts() == []


def test_a_loss_is_recorded_although_the_first_transaction_met_a_full_disk(reopen, monkeypatch):
    part, copies = part_of((FILM, 2)), reopen()
    copies.expect(part, BOTH)
    copies.note(part.digest, {BEN: HeldBlocks(3, 3)}, BOTH, 1.0)
    with copies.asking() as asking:
        with monkeypatch.context() as patch, pytest.raises(NoSpaceError):
            patch.setattr(copies, "_recount", mock.Mock(side_effect=apsw.FullError))
            copies.lose(BEN, {part.digest: 3}, asking, [part.digest], BOTH)
        copies.lose(BEN, {part.digest: 3}, asking, [part.digest], BOTH)
    assert copies.held(part.digest) == {}


@pytest.mark.parametrize("ending", ["released", "lost"])
def test_cached_block_prefixes_are_deleted_with_their_claim_part(reopen: Reopen, ending: str) -> None:
    copies = reopen()
    part = part_of((FILM, 3))
    copies.expect(part, BOTH)
    assert copies.prefixes.find([part.digest])[part.digest].count == 3
    if ending == "released":
        copies.end([FILM])
    else:
        copies.forget([part.digest])
    assert copies.database.rows("SELECT * FROM block_prefixes") == []
