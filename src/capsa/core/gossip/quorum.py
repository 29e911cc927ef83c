"""Decide which of an owner's hosts form a quorum, also while hosts are added and removed.

Every host knows two sets. The *listed* hosts follow from gossip. The *confirmed* hosts are the last listed set whose
majority has received the catalog heads of the set before it. While the two differ, an operation needs both
(docs/design/how-it-works.md#quorum).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.advice import Advice, advise, at_terminal
from capsa.core.catalog.heads import Head, SeenHead
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, Blobs, Count, Done, Id, Ids, Request

HEADS_SIZE_MAX: Final = 256 * 1024
"""The maximum bytes of catalog heads in one message. Further heads follow in the next exchange."""

Sequences: TypeAlias = Mapping[NodeId, int]
"""The sequence number of the newest catalog head of each of the owner's devices."""


class HostSet(Struct, frozen=True, array_like=True):
    """The hosts of one owner at some time: all unrevoked computers that have announced a running node."""

    hosts: Annotated[tuple[Id, ...], Meta(max_length=LIST_MAX)] = ()
    """The ids of the hosts, sorted."""
    revocations: Count = 0
    """The number of computers that the owner has revoked until then."""

    def follows(self, other: HostSet) -> bool:
        """Whether this set is later than another set of the same history, in which computers are never unrevoked."""
        return (self.revocations, len(self.hosts)) > (other.revocations, len(other.hosts))

    def without(self, revoked: Set[bytes]) -> HostSet:
        """Return the set as it would be after the given computers were revoked."""
        return HostSet(tuple(host for host in self.hosts if host not in revoked), self.revocations + len(revoked))


NO_HOSTS: Final = HostSet()
"""The confirmed set of a host that has never taken part in a quorum."""


class ExchangeHeads(Request["ExchangeHeads"], frozen=True, array_like=True):
    """Exchange the newest catalog heads with another host of the same owner. The reply is also an `ExchangeHeads`.

    The sender has saved everything that the message names.
    """

    code = 85
    listed: HostSet
    confirmed: HostSet
    sequences: Annotated[tuple[SeenHead, ...], Meta(max_length=LIST_MAX)]
    """The sequence number of the sender's newest catalog head of each of the owner's devices."""
    heads: Blobs
    """Those of these heads that the receiver may lack."""

    @property
    def sequence_by_device(self) -> Sequences:
        return {one.device: one.sequence for one in self.sequences}


class CheckQuorum(Request[Done], frozen=True, array_like=True):
    """Ask the local node whether a quorum would answer after the given computers were revoked.

    The reply is `Done`, or a `NoQuorumError`. A node that does not require a quorum always replies `Done`.
    """

    code = 360
    without: Ids


class OverrideQuorum(Request[Done], frozen=True, array_like=True):
    """Tell the local node to confirm the listed hosts without a majority of the former hosts.

    The reply is `Done`, or a `NoQuorumError` unless all listed hosts answer.
    """

    code = 361


def is_quorum(answering: Set[bytes], listed: HostSet, confirmed: HostSet) -> bool:
    """Whether the answering hosts are certain to include a host of every quorum that has acknowledged a write.

    Without confirmed hosts, nothing is known about earlier writes, so all listed hosts must answer.
    """
    if not confirmed.hosts:
        return set(listed.hosts) <= answering
    if not (_is_majority(answering, listed) and _is_majority(answering, confirmed)):
        return False
    # Other hosts may have confirmed a set between these two. The worst such set has every silent host that was added or
    # removed since, and none of those that answer. Half of its hosts are enough to meet each of its majorities.
    old, new = set(confirmed.hosts), set(listed.hosts)
    added_and_removed = max(0, listed.revocations - confirmed.revocations - len(old - new))
    return len(old & new & answering) >= len((old | new) - answering) + added_and_removed


def _is_majority(answering: Set[bytes], hosts: HostSet) -> bool:
    return 2 * sum(host in answering for host in hosts.hosts) > len(hosts.hosts)


def covers(ours: Sequences, theirs: Sequences) -> bool:
    """Whether the first host has all catalog heads of the second host, or later ones."""
    return all(ours.get(device, 0) >= sequence for device, sequence in theirs.items())


def heads_beyond(heads: Iterable[Head], theirs: Sequences) -> tuple[bytes, ...]:
    """Return the signed catalog heads that are later than another host's, as many as fit into one message."""
    later, size = list[bytes](), 0
    for head in heads:
        if head.sequence > theirs.get(head.device, 0) and size + len(head.signed) <= HEADS_SIZE_MAX:
            later.append(head.signed)
            size += len(head.signed)
    return tuple(later)


def describe_missing_quorum(silent: str, *, is_first: bool) -> str:
    """Return the sentence that says why there is no quorum.

    `silent` names the listed hosts that do not answer. `is_first` says that no hosts have been confirmed yet.
    """
    if not silent:
        return "There is no quorum: the remaining hosts are no majority of the former hosts."
    if is_first:
        return f"There is no quorum yet: all hosts must answer once with this version of capsa, but not {silent}."
    return f"There is no quorum: a majority of your hosts is needed, and no answer comes from {silent}."


def advise_on_missing_quorum() -> Advice:
    """Return what the owner can do if there is no quorum."""
    restore = advise(
        "Start or reconnect the other hosts. If they are lost, run `capsa revoke NAME --override-quorum` for each.",
        web="Start or reconnect the other hosts.",
    )
    return restore + advise_on_eventual_consistency()


def advise_on_eventual_consistency() -> Advice:
    """Return how the owner gets at the files without a quorum."""
    return at_terminal('To use what this host knows, set consistency = "eventual" in capsa.toml, and restart its node.')
