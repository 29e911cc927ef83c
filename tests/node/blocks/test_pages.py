"""Catalog pages in `state.db`: what may be released, and when, as it is known after any restart."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.core.catalog.heads import NO_HEAD
from capsa.core.ids import ClaimId, NodeId
from capsa.errors import ChangedError
from capsa.node.state.claims import PageChange, PageStatus
from capsa.node.state.tables import State
from capsa.stores.disk import SystemDisk
from tests.node.counted import have_copies, release_of

A, B, C, D = (ClaimId(bytes([letter]) * 16) for letter in b"abcd")
FIRST, SECOND, THIRD, FOURTH = (bytes([number]) * 32 for number in range(1, 5))


class Home:
    """A home's `state.db`, which is opened anew before each step."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.state = State.open(SystemDisk(folder))

    def _restart(self) -> State:
        self.state.close()
        self.state = State.open(SystemDisk(self._folder))
        return self.state

    def publish(
        self,
        head: bytes,
        previous: bytes,
        written: ClaimId,
        *replaced: ClaimId,
        durable: int = 1,
        released: tuple[ClaimId, ...] = (),
    ) -> None:
        """A head over one new page, which has this many of three copies."""
        state = self._restart()
        have_copies(state.copies, written, durable, 3)
        notes = [release_of(*released)] if released else []
        complete = durable == 3 and previous in (NO_HEAD, state.claims.check_pages(previous).complete)
        state.publish(head, b"head", [], withheld=notes, change=PageChange(previous, complete, [written], replaced))

    def copy(self, written: ClaimId, durable: int) -> None:
        """Let a page have this many of three copies now."""
        have_copies(self._restart().copies, written, durable, 3)

    def look(self, newest: bytes) -> PageStatus:
        return self._restart().claims.check_pages(newest)


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    home = Home(tmp_path)
    yield home
    home.state.close()


def test_nothing_is_known_of_an_empty_catalog(home: Home) -> None:
    assert home.look(b"") == PageStatus(b"", [])


def test_pages_that_no_other_node_has_go_with_the_next_head(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A)
    home.publish(SECOND, FIRST, B, A)
    assert home.look(SECOND) == PageStatus(b"", [A])
    assert home.look(SECOND) == PageStatus(b"", [A]), "until they are released"
    home.publish(THIRD, SECOND, C, B, released=(A,))
    assert home.look(THIRD) == PageStatus(b"", [B])


def test_what_was_never_complete_stays_until_the_newest_tree_is_elsewhere(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=2)
    home.publish(SECOND, FIRST, B, A)
    assert home.look(SECOND) == PageStatus(b"", [])
    home.copy(B, 2)
    assert home.look(SECOND) == PageStatus(b"", [A])


def test_all_pages_of_the_newest_tree_must_be_elsewhere(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=2)
    home.publish(SECOND, FIRST, B)
    home.publish(THIRD, SECOND, C, A, durable=2)
    assert home.look(THIRD) == PageStatus(b"", []), "page B is at home only"


def test_what_a_complete_head_needs_stays_until_a_later_one_is_complete(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=3)
    home.publish(SECOND, FIRST, B, A, durable=2)
    assert home.look(SECOND) == PageStatus(FIRST, [])
    home.publish(THIRD, SECOND, C, B, durable=2)
    assert home.look(THIRD) == PageStatus(FIRST, [B])
    home.copy(C, 3)
    assert home.look(THIRD) == PageStatus(THIRD, [A, B])


def test_a_head_is_complete_when_its_copies_are_completed_afterwards(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=3)
    home.publish(SECOND, FIRST, B, A)
    home.copy(B, 3)
    assert home.look(SECOND) == PageStatus(SECOND, [A])
    home.publish(THIRD, SECOND, C, B, released=(A,))
    assert home.look(THIRD) == PageStatus(SECOND, []), "the second head needs page B"


def test_a_page_that_is_short_keeps_all_later_heads_from_being_complete(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=3)
    home.publish(SECOND, FIRST, B)
    home.publish(THIRD, SECOND, C, A, durable=3)
    assert home.look(THIRD) == PageStatus(FIRST, []), "page B is at home only"
    home.publish(FOURTH, THIRD, D, B, C, durable=3)
    assert home.look(FOURTH) == PageStatus(FOURTH, [A, B, C])


def test_a_head_that_was_not_published_changes_nothing(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=3)
    home.publish(SECOND, FIRST, B, A)
    with pytest.raises(ChangedError):
        home.state.publish(THIRD, b"head", [D], change=PageChange(SECOND, True, [C], [B]))
    assert home.look(SECOND) == PageStatus(FIRST, [])


def test_a_release_from_elsewhere_counts_as_well(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A)
    home.publish(SECOND, FIRST, B, A)
    home.state.claims.release(release_of(A), [NodeId(b"n" * 32)])
    assert home.look(SECOND) == PageStatus(b"", [])


def test_of_the_pages_of_a_head_that_another_copy_of_the_home_made_nothing_is_released_early(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A, durable=3)
    home.publish(SECOND, FIRST, B, A)
    unknown = b"u" * 32
    assert home.look(unknown) == PageStatus(FIRST, []), "of the second head alone is nothing known to be short"
    home.publish(THIRD, unknown, C, D, durable=2)
    assert home.look(THIRD) == PageStatus(FIRST, []), "page D may be of a complete head"


def test_what_is_withheld_is_not_due_again(home: Home) -> None:
    home.publish(FIRST, NO_HEAD, A)
    home.publish(SECOND, FIRST, B, A)
    home.publish(THIRD, SECOND, C, released=(A,))
    assert len(home.state.claims.withheld()) == 1
    assert home.look(THIRD) == PageStatus(b"", [])
