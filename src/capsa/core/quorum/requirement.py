"""Decide whether a request must reach a majority of the owner's servers."""

from __future__ import annotations

from enum import IntEnum, StrEnum


class Consistency(StrEnum):
    """The values of the setting `consistency`."""

    AUTO = "auto"
    QUORUM = "quorum"
    EVENTUAL = "eventual"


class Caller(IntEnum):
    """On whose behalf the catalog is read or changed."""

    OWNER = 0
    """A command, a backup, the web UI, or a program that opens the data directory."""
    PROGRAM = 1
    """A program with an access key."""
    SHARED_KEY = 2
    """A program with a shared access key, which another server may have removed."""


def needs_quorum(consistency: Consistency, servers: int, caller: Caller, *, is_write: bool) -> bool:
    """Whether a request needs a quorum. `servers` is the size of this computer's cluster, or 0 if it is in none.

    Two servers may be one person's laptop and desktop, so the owner's own requests never wait for the other one. The
    writes of programs need both, and so their reads are right without asking.
    """
    if consistency is not Consistency.AUTO:
        return consistency is Consistency.QUORUM
    if servers == 2:
        return caller is Caller.SHARED_KEY or (caller is Caller.PROGRAM and is_write)
    return servers > 2
