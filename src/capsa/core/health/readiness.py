"""Decide whether a load balancer should send requests to this host. `/readyz` reports the decision."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from capsa.core.control.status import Standing

EXPELLED: Final = "This host was revoked, or has left the network."


class Unreadiness(StrEnum):
    """Why a host is not ready. Each value completes the sentence "This host is not ready, because ..."."""

    STOPPING = "it is stopping"
    EXPELLED = "it was revoked, or has left the network"
    DISK = "its disk has failed or hangs"
    LOCKED = "its keys are locked"
    CATCHING_UP = "it has not caught up with the other hosts yet"
    CUT_OFF = "it is cut off from the other hosts"
    FULL = "its disk is full, and other hosts can store"


def find_unreadiness(standing: Standing, *, is_locked: bool, has_catalog: bool) -> Unreadiness | None:
    """Return why a host is not ready, or None if it is ready.

    `has_catalog` says that the host has just read the owner's catalog, including the shared access keys.

    Unless it requires a quorum, a host that reaches any node is not cut off, because every node passes on the changes
    of the owner's other hosts. An owner's only host is never cut off, because nothing changes without it.
    """
    if standing.is_stopping:
        return Unreadiness.STOPPING
    if standing.is_expelled:
        return Unreadiness.EXPELLED
    if standing.has_bad_disk:
        return Unreadiness.DISK
    if is_locked:
        return Unreadiness.LOCKED
    if standing.lacks_quorum or (standing.other_hosts and not standing.alive_nodes):
        return Unreadiness.CUT_OFF
    if not standing.is_caught_up or not has_catalog:
        return Unreadiness.CATCHING_UP
    if standing.is_full and _can_others_store(standing):
        return Unreadiness.FULL
    return None


def _can_others_store(standing: Standing) -> bool:
    """Whether another server accepts writes: it needs space itself, and a further node with space for a copy.

    Otherwise the full hosts stay ready, because they still serve reads, and the deletions that free their space.
    """
    return standing.servers_with_space > 0 and standing.nodes_with_space >= 1 + standing.wants_copies
