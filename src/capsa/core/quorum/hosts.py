"""Decide which of an owner's computers form a quorum, also while servers are added and removed.

Every host knows two sets. The *listed* hosts follow from gossip. The *confirmed* hosts are the last listed set whose
majority has received the catalog heads and votes of the set before it. While the two differ, an operation needs both
(docs/design/how-it-works.md#quorum).
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.ids import NodeId
from capsa.core.members.features import Role
from capsa.core.messages import LIST_MAX, Count, Id


class HostSet(Struct, frozen=True, array_like=True):
    """The hosts of one owner at some time: the unrevoked servers that have announced a running node."""

    hosts: Annotated[tuple[Id, ...], Meta(max_length=LIST_MAX)] = ()
    """The ids of the hosts, sorted."""
    revocations: Count = 0
    """The number of computers that the owner has revoked until then."""
    generation: Count = 0
    """1 plus the number of times that an unrevoked computer has stopped being a server.

    It is 0 in the sets of release 0.6.0, whose hosts are all the owner's computers.
    """

    @property
    def can_vote(self) -> bool:
        """Whether all these hosts know how to vote on commits."""
        return self.generation > 0

    def rank(self) -> tuple[int, int, int]:
        """Return a value that grows with every change of the hosts, because computers are never unrevoked."""
        return self.revocations, self.generation, len(self.hosts)

    def follows(self, other: HostSet) -> bool:
        """Whether this set is later than another set of the same history."""
        return self.rank() > other.rank()

    def without(self, revoked: Set[bytes]) -> HostSet:
        """Return the set as it would be after the given computers were revoked."""
        hosts = tuple(host for host in self.hosts if host not in revoked)
        return replace(self, hosts=hosts, revocations=self.revocations + len(revoked))


NO_HOSTS: Final = HostSet()
"""The confirmed set of a host that has never taken part in a quorum."""


def list_hosts(
    roles: Mapping[NodeId, Role | None], revocations: int, confirmed: HostSet, *, demands_quorum: bool
) -> HostSet:
    """Return the hosts among the owner's unrevoked computers. A computer has no role while it runs release 0.6.0.

    That release counts all computers, and only exchanges with hosts that do the same. So all are listed while such a
    computer is a confirmed host, or could form the first quorum with a host whose setting `demands_quorum`.
    """
    upgraded = {node: role for node, role in roles.items() if role is not None}
    outdated = roles.keys() - upgraded.keys()
    if outdated.intersection(confirmed.hosts) or (outdated and demands_quorum and confirmed == NO_HOSTS):
        return HostSet(tuple(sorted(roles)), revocations)
    servers = sorted(node for node, role in upgraded.items() if role.is_server)
    return HostSet(tuple(servers), revocations, 1 + sum(role.resignations for role in upgraded.values()))


def is_quorum(answering: Set[bytes], listed: HostSet, confirmed: HostSet) -> bool:
    """Whether the answering hosts are certain to include a host of every quorum that has acknowledged a write.

    Without confirmed hosts, nothing is known about earlier writes, so all listed hosts must answer.
    """
    if not confirmed.hosts:
        return set(listed.hosts) <= answering
    old, new = set(confirmed.hosts), set(listed.hosts)
    # Two hosts acknowledge nothing without each other, so the one that remains has all their writes.
    is_survivor = len(old) == 2 and len(old & new) == 1 and old & new <= answering
    if not (_is_majority(answering, listed) and (is_survivor or _is_majority(answering, confirmed))):
        return False
    # Other hosts may have confirmed a set between these two. The worst such set has every silent host that was added or
    # removed since, and none of those that answer. Half of its hosts are enough to meet each of its majorities.
    silent = (old | new) - answering
    removals = listed.revocations - confirmed.revocations
    # One computer may resign many times, so counting resignations could make even all hosts together no quorum.
    if silent and confirmed.can_vote:
        removals += max(0, listed.generation - confirmed.generation)
    added_and_removed = max(0, removals - len(old - new))
    return len(old & new & answering) >= len(silent) + added_and_removed


def _is_majority(answering: Set[bytes], hosts: HostSet) -> bool:
    return 2 * sum(host in answering for host in hosts.hosts) > len(hosts.hosts)
