"""Sentences on where the owner's computers may disagree: conflicting versions, and answers that may be outdated."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.advice import Advice, at_terminal
from capsa.core.text.quantities import count_of, join

_NAMED_MAX: Final = 8


def describe_conflicts(first: str, count: int) -> str:
    """Return a message that says how many files have conflicting versions, and names the first of them."""
    files = f"{first} has" if count == 1 else f"{first} and {count_of(count - 1, 'other file')} have"
    return f"{files} conflicting versions, which your computers stored without knowing of each other's change."


def advise_on_conflict(path: str) -> Advice:
    """Say how to end the conflict of a file."""
    return at_terminal(
        "`capsa history {path}` lists the versions. Store the right content with --new-version, or keep the "
        "current version with `capsa acknowledge {path}`.",
        path=path,
    )


def describe_hidden_conflicts(first: str, count: int) -> str:
    """Return a message that says how many files were deleted and written concurrently, and names the first of them."""
    files = f"{first} was" if count == 1 else f"{first} and {count_of(count - 1, 'other file')} were"
    return f"{files} deleted on one of your computers and stored on another, without knowing of each other's change."


def advise_on_hidden_conflict(path: str) -> Advice:
    """Say how to end the conflict between a version and the delete marker that hides it."""
    return at_terminal(
        "`capsa history {path}` lists the versions. Restore the file with `capsa bin restore {path}`, or accept the "
        "deletion with `capsa acknowledge {path}`.",
        path=path,
    )


def describe_silent(names: Sequence[str]) -> str:
    """Return a warning that a command's result may be outdated, because the named computers of the owner do not
    answer.
    """
    return f"This result may be outdated: there is no answer from {_name_computers(names)}."


def describe_awaited(names: Sequence[str]) -> str:
    """Return a warning that the named computers of the owner do not answer, and may be needed to make missing
    copies.
    """
    return f"There is no answer from {_name_computers(names)}, which the missing copies may need. See 'capsa status'."


def _name_computers(names: Sequence[str]) -> str:
    named = sorted(names)
    if len(named) > _NAMED_MAX:
        named[_NAMED_MAX - 1 :] = [f"{len(named) - _NAMED_MAX + 1} others"]
    computers = "computer" if len(names) == 1 else "computers"
    return f"your {computers} {join(named)}"
