"""Ask the members which blocks they have, and keep "does not have" apart from "did not answer"."""

from __future__ import annotations

from collections.abc import Container, Mapping
from enum import Enum, auto

from msgspec import Struct

from capsa.client.link import ControlClient
from capsa.core.control.status import HoldersReply
from capsa.core.ids import format_id
from capsa.core.messages import Request


class Presence(Enum):
    """Whether any node has a block, as far as the nodes' answers show."""

    HELD = auto()
    ABSENT = auto()
    """Every node has answered that it does not have the block. Only this may be reported as a loss."""
    UNKNOWN = auto()
    """No node that answered has the block, but a node did not answer."""


class Answers(Struct, frozen=True):
    """The nodes' answers to a query about which blocks they have. Blocks are identified by their index in the query."""

    held: Mapping[bytes, set[int]]
    """The blocks that each node has."""
    silent: Mapping[bytes, str]
    """The names of the nodes that were offline, or did not answer this request in time."""

    def holders(self, index: int) -> set[bytes]:
        """Return the nodes that have a block."""
        return {node for node, indexes in self.held.items() if index in indexes}

    def presence(self, index: int, without: Container[bytes] = ()) -> Presence:
        """Return whether a block is on any node, leaving out those in `without`."""
        if any(node not in without for node in self.holders(index)):
            return Presence.HELD
        return Presence.UNKNOWN if self.silent_names(without) else Presence.ABSENT

    def silent_names(self, without: Container[bytes] = ()) -> set[str]:
        """Return the names of the nodes that did not answer, leaving out those in `without`."""
        return {name or format_id(node)[:8] for node, name in self.silent.items() if node not in without}


async def ask_holders(link: ControlClient, request: Request[HoldersReply]) -> Answers:
    """Ask through the local node which nodes have some blocks; return their answers, and who did not answer."""
    reply = await link.ask(request)
    silent = {line.node: line.name for line in reply.silent}
    return Answers({line.node: set(line.indexes) for line in reply.nodes}, silent)
