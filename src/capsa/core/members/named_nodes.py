"""The structs with a node's id and display name, by which the local node describes other nodes to commands."""

from __future__ import annotations

from typing import Annotated, TypeAlias

import msgspec
from msgspec import Meta

from capsa.core.ids import format_id
from capsa.core.messages import Count, Id, Text


class NamedNode(msgspec.Struct, frozen=True, array_like=True):
    """A node, its owner, and its name."""

    node: Id
    owner: Id
    name: Text

    @property
    def called(self) -> str:
        """Return the name, or else the beginning of the id."""
        return self.name or format_id(self.node)[:12]


class AwayLine(msgspec.Struct, frozen=True, array_like=True):
    """An offline node, as the replies to commands list it."""

    node: Id
    name: Text
    seconds: float
    """For how long the node has not answered; negative if it never has."""
    blocks: Count = 0
    """The number of this computer's blocks that the node stores."""
    until: Count = 0
    """The Unix time until which the node has announced that it is away; 0 if it has not."""


NamedNodes: TypeAlias = Annotated[tuple[NamedNode, ...], Meta(max_length=1024)]
Away: TypeAlias = Annotated[tuple[AwayLine, ...], Meta(max_length=1024)]
