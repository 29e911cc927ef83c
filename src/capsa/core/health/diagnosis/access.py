"""Explain why a user may not use a home, and what to type."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from capsa.errors import HomeError

_NAMES_SHOWN: Final = 3


def no_access(folder: str, names: Sequence[str] = (), *, owner: str, user: str, others_home: bool = False) -> HomeError:
    """Return the error for a `user` who may not read or write these files of a home, which belong to `owner`."""
    if others_home:
        return HomeError(
            f"The home {folder} belongs to {owner}, and {user} may not use it.",
            f"Run capsa as {owner}, or name another home with --home.",
        )
    if owner == user:
        return HomeError(
            f"{user} has no permission to use {listed(names)} in the home {folder}.",
            f"Run: chmod -R u+rwX {shlex.quote(folder)}",
        )
    return HomeError(
        f"{owner} owns {listed(names)} in the home {folder}, and {user} may not use it.", give_back(folder, user)
    )


def give_back(folder: str, user: str) -> str:
    """Return the command that gives a home's files back to its user."""
    return f"Run: sudo chown -R {user} {shlex.quote(folder)}"


def listed(names: Sequence[str]) -> str:
    """Return the first few names, and how many more there are."""
    more = len(names) - _NAMES_SHOWN
    return ", ".join(names[:_NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")
