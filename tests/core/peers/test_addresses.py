"""Which addresses of other nodes are remembered, in which order, and for how long."""

from __future__ import annotations

import pytest

from capsa.core.ids import NodeId
from capsa.core.peers import addresses
from capsa.core.peers.addresses import ADDRESSES_A_NODE_MAX, FAILED_DAYS_MAX, AddressBook, share_limit

ANN, BEN = NodeId(b"a" * 32), NodeId(b"b" * 32)
DAY = 86400.0


def test_the_newest_success_comes_first_whatever_the_clock_says() -> None:
    book = AddressBook()
    for address, now in (("x", 5 * DAY), ("y", 9 * DAY), ("x", 2 * DAY)):
        book.worked(ANN, address, now)
    assert book.of(ANN) == ["x", "y"]
    assert book.of(BEN) == []
    again = AddressBook(book.all().known)
    assert again.of(ANN) == ["x", "y"]
    assert again.all() == book.all()


def test_it_is_stored_when_that_matters_and_not_at_each_dial() -> None:
    book = AddressBook()
    assert book.worked(ANN, "x", 0)
    assert not book.worked(ANN, "x", DAY - 1)
    assert book.worked(ANN, "x", 2 * DAY)
    assert not book.worked(ANN, "x" * 257, 2 * DAY)
    assert len(book) == 1


def test_an_address_is_forgotten_after_months_of_failure_and_not_after_a_jump_of_the_clock() -> None:
    book = AddressBook()
    book.worked(ANN, "x", 0)
    for now in (1000 * DAY, 1000 * DAY + 60, 2 * DAY, 2 * DAY + 60):
        book.failed(ANN, "x", now)
    assert book.of(ANN) == ["x"]
    book.worked(ANN, "x", 3 * DAY)  # begins anew
    for day in range(1, FAILED_DAYS_MAX):
        assert book.failed(ANN, "x", (3 + day) * DAY)
        assert not book.failed(ANN, "x", (3 + day) * DAY + 60)
    assert book.of(ANN) == ["x"]
    assert book.failed(ANN, "x", 200 * DAY)
    assert book.of(ANN) == []
    assert not book.failed(ANN, "x", 201 * DAY)


def test_another_node_at_an_address_ends_it_for_one_node_alone() -> None:
    book = AddressBook()
    for node in (ANN, BEN):
        book.worked(node, "x", 0)
    assert book.forget(ANN, "x")
    assert not book.forget(ANN, "x")
    assert (book.of(ANN), book.of(BEN), len(book)) == ([], ["x"], 1)


def test_at_the_cap_the_oldest_go(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(addresses, "ADDRESSES_MAX", ADDRESSES_A_NODE_MAX + 1)
    book = AddressBook()
    for number in range(20):
        book.worked(ANN, f"{number}", number)
    assert book.of(ANN) == [f"{number}" for number in reversed(range(12, 20))]
    for number in range(3):
        book.worked(BEN, f"{number}", 0)  # newer than all, by a clock that went back
    assert book.of(BEN)[0] == "2"
    assert len(book) == ADDRESSES_A_NODE_MAX + 1


@pytest.mark.parametrize(
    ("groups", "count_max", "expected"),
    [("abc d ef", 9, "abc d ef"), ("abc d ef", 5, "ab d ef"), ("abc d ef", 4, "ab d e"), ("abc d ef", 2, "a d ")],
)
def test_a_limit_on_addresses_is_shared_evenly(groups: str, count_max: int, expected: str) -> None:
    assert " ".join(map("".join, share_limit(groups.split(), count_max))) == expected
