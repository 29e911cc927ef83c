"""The checker of recorded histories accepts what a regular register allows, and nothing else."""

from __future__ import annotations

import pytest

from tests.big.histories import Kind, Listing, Outcome, Read, Violation, Write, find_violations

FIRST = Write("d/k", "a", 1, 2)
SECOND = Write("d/k", "b", 3, 4)
DELETION = Write("d/k", None, 3, 4)


def read(value, began=10, ended=11, *, final=False):
    return Read("d/k", value, began, ended, final)


def write(value, began, ended, outcome=Outcome.ACKNOWLEDGED):
    return Write("d/k", value, began, ended, outcome)


ALLOWED = {
    "a key that was never written is absent": [read(None)],
    "the last write is read": [FIRST, SECOND, read("b")],
    "a deleted key is absent": [FIRST, DELETION, read(None)],
    "a deleted key is written again": [FIRST, DELETION, write("c", 5, 6), read("c")],
    "a read during a write gets either value": [FIRST, write("b", 9, 12), read("a"), read("b")],
    "a write ends during the read": [FIRST, write("b", 3, 10.5), read("a")],
    "either of two concurrent writes wins": [write("a", 1, 4), write("b", 2, 3), read("a"), read("b")],
    "a write survives a concurrent deletion": [write("a", 1, 3.5), DELETION, read("a")],
    "a failed write has no effect": [FIRST, write("b", 3, 4, Outcome.FAILED), read("a")],
    "a failed write takes effect after a later one": [write("a", 1, 2, Outcome.FAILED), SECOND, read("a")],
    "a failed deletion takes effect after a later write": [write(None, 1, 2, Outcome.FAILED), SECOND, read(None)],
    "a retried write takes effect again": [write("a", 1, 2, Outcome.RETRIED), DELETION, read("a")],
    "another key is written": [FIRST, Write("d/other", "b", 3, 4), read("a")],
    "a listing shows the last write": [FIRST, SECOND, Listing("d/", {"d/k": "b"}, 10, 11)],
    "a listing says nothing about another prefix": [FIRST, Listing("e/", {}, 10, 11)],
}

WRONG = {
    "a written key is absent": (Kind.STALE_READ, [FIRST, read(None)]),
    "an overwritten value is read": (Kind.STALE_READ, [FIRST, SECOND, read("a")]),
    "a retried write is missed": (Kind.STALE_READ, [FIRST, write("b", 3, 4, Outcome.RETRIED), read("a")]),
    "a write after a deletion is missed": (Kind.STALE_READ, [FIRST, DELETION, write("c", 5, 6), read(None)]),
    "a failed write excuses no other value": (
        Kind.STALE_READ,
        [FIRST, SECOND, write("c", 5, 6, Outcome.FAILED), read("a")],
    ),
    "a later deletion excuses no absence": (Kind.STALE_READ, [FIRST, read(None), write(None, 12, 13, Outcome.FAILED)]),
    "a listing lacks a key": (Kind.STALE_READ, [FIRST, Listing("d/", {}, 10, 11)]),
    "a listing shows an overwritten value": (Kind.STALE_READ, [FIRST, SECOND, Listing("d/", {"d/k": "a"}, 10, 11)]),
    "a written key is absent in the end": (Kind.LOST_WRITE, [FIRST, read(None, final=True)]),
    "an overwritten value stays in the end": (Kind.LOST_WRITE, [FIRST, SECOND, read("a", final=True)]),
    "the final listing lacks a key": (Kind.LOST_WRITE, [FIRST, Listing("", {}, 10, 11, final=True)]),
    "a deleted value is read": (Kind.RETURNED_DELETION, [FIRST, DELETION, read(None, 5, 6), read("a")]),
    "a retried deletion is missed": (Kind.RETURNED_DELETION, [FIRST, write(None, 3, 4, Outcome.RETRIED), read("a")]),
    "a listing shows a deleted key": (Kind.RETURNED_DELETION, [FIRST, DELETION, Listing("d/", {"d/k": "a"}, 10, 11)]),
    "the content is damaged": (Kind.UNWRITTEN_VALUE, [FIRST, read("x")]),
    "a value is read before it is written": (Kind.UNWRITTEN_VALUE, [read("a"), write("a", 12, 13)]),
    "a listing shows an unknown key": (Kind.UNWRITTEN_VALUE, [Listing("d/", {"d/new": "a"}, 10, 11)]),
}


@pytest.mark.parametrize("case", ALLOWED)
def test_a_possible_history_is_accepted(case):
    assert find_violations(ALLOWED[case]) == []


@pytest.mark.parametrize("case", WRONG)
def test_a_wrong_read_is_found(case):
    kind, history = WRONG[case]
    assert [violation.kind for violation in find_violations(history)] == [kind]


def test_a_violation_names_the_last_missed_write_in_whatever_order_the_history_is():
    last = write("c", 5, 6)
    assert find_violations([read("a"), last, SECOND, FIRST]) == [Violation(Kind.STALE_READ, read("a"), last)]
