"""Nodes with their names, as replies to commands list them."""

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
    """A node that does not answer, for how long (negative: it never did), and how many of this home's blocks it has.

    `until` is the Unix time until which it announced to be away; 0 if it did not.
    """

    node: Id
    name: Text
    seconds: float
    blocks: Count = 0
    until: Count = 0


NamedNodes: TypeAlias = Annotated[tuple[NamedNode, ...], Meta(max_length=1024)]
Away: TypeAlias = Annotated[tuple[AwayLine, ...], Meta(max_length=1024)]
