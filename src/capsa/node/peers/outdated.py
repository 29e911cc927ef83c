"""Refuse the members whose capsa is older than the previous release, and remember them until they are upgraded."""

from __future__ import annotations

import logging

from capsa.core.ids import NodeId
from capsa.core.members.features import OLDEST_SUPPORTED_RELEASE, is_supported
from capsa.core.members.named_nodes import NamedNode
from capsa.core.messages import Hello
from capsa.errors import UnreachableError
from capsa.net.identity import Peer
from capsa.node.members.membership import Members
from capsa.node.members.node_lists import name_nodes

_log = logging.getLogger(__name__)


class OutdatedNodes:
    """The one place that decides whether the release of another node is supported."""

    def __init__(self, members: Members) -> None:
        self._members = members
        self._refused: set[NodeId] = set()

    def check(self, peer: Peer, hello: Hello) -> None:
        """Raise `UnreachableError` if a member's hello shows a release that is too old.

        The other node gets this error as the reply to its own hello. It would take a hang-up or a `RefusedError` for a
        sign that it was revoked.

        A device that is no member yet is not checked, and neither is a guest.
        """
        if not peer.admitted or _is_of_guest(hello):
            return
        if is_supported(hello.features):
            self._refused.discard(peer.node)
            return
        problem = f"The capsa of node {peer.node.hex()[:8]} is older than {OLDEST_SUPPORTED_RELEASE}"
        if peer.node not in self._refused:
            self._refused.add(peer.node)
            _log.warning("%s, so that node counts as offline until it is upgraded", problem)
        raise UnreachableError(f"{problem}, so newer nodes refuse it.", "Upgrade capsa on that computer.")

    def named(self) -> tuple[NamedNode, ...]:
        """Return the members' nodes that were refused at their last handshake."""
        return name_nodes(self._members, self._refused)


def _is_of_guest(hello: Hello) -> bool:
    """Whether a hello comes from a command that joins the network without a node, and so has no flags and no clock."""
    return not hello.features and not hello.clock
