"""Decide when a node stops keeping the data of former members.

They are kept for a while, so that an owner who is let in again finds all files. The time counts from when this node
itself noted that the owner is out, by a clock that other owners confirmed both then and at the end; a node whose clock
is unconfirmed counts the time for which it runs. So no clock that jumps ends a claim early.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from capsa.core.ids import OwnerId
from capsa.core.members.statements import Hash32, Seconds

KEPT_SECONDS: Final = 30 * 24 * 3600.0


class FormerMember(msgspec.Struct, frozen=True, array_like=True):
    """An owner who is no longer a member, but whose data this node still stores."""

    owner: Hash32
    since: Seconds = 0
    """The Unix time, by a confirmed clock, at which the owner was first seen to be no member; 0 if unconfirmed."""
    up_seconds: float = 0.0
    """How long this node has run since it noticed that the owner is no longer a member."""
    ended: bool = False
    """Whether the grace period is over, so that the owner's claims count as released."""


class FormerMembers(msgspec.Struct, frozen=True, array_like=True):
    """The list of former members whose data this node stores, as it is saved in `state.db`."""

    owners: tuple[FormerMember, ...] = ()


def judge(
    known: Iterable[FormerMember],
    outsiders: Collection[OwnerId],
    *,
    now: float,
    confirmed: bool,
    passed_s: float,
    kept_s: float = KEPT_SECONDS,
) -> tuple[FormerMember, ...]:
    """Update the grace period of each former member (`outsiders`) whose data this node still stores.

    `confirmed` says whether other owners confirm the local clock. `passed_s` is how long the node has run since the
    last call. An owner who is no longer listed is forgotten, so that a later departure starts a new grace period.
    """
    before = {OwnerId(one.owner): one for one in known}
    return tuple(
        _judge_one(before.get(owner), owner, now if confirmed else None, passed_s, kept_s)
        for owner in sorted(outsiders)
    )


def _judge_one(
    before: FormerMember | None, owner: OwnerId, now: float | None, passed_s: float, kept_s: float
) -> FormerMember:
    since = before.since if before else 0
    up_s = before.up_seconds + max(0.0, passed_s) if before else 0.0
    is_over = up_s >= kept_s or (now is not None and 0 < since <= now - kept_s)
    return FormerMember(owner, since or int(now or 0), up_s, is_over or (before is not None and before.ended))
