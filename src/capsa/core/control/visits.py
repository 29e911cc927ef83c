"""Messages by which a command fetches from the holders that are online now, and learns which ones to wait for."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from capsa.core.members.named_nodes import NamedNode, NamedNodes
from capsa.core.messages import LIST_MAX, Count, Got, Id, Ids, Message, Parts, Request


class ListOnlineNodes(Request["Presence"], frozen=True, array_like=True):
    """Ask which other nodes are online."""

    code = 270


class Presence(Message, frozen=True, array_like=True):
    """The reply to `ListOnlineNodes`: which other nodes are online, and which are offline."""

    code = 271
    online: Ids = ()
    offline: Annotated[tuple[NamedNode, ...], Meta(max_length=LIST_MAX)] = ()
    outdated: Annotated[tuple[NamedNode, ...], Meta(max_length=LIST_MAX)] = ()
    """The offline nodes that are refused until their capsa is upgraded."""


class ListPartsAt(Request[Parts], frozen=True, array_like=True):
    """Ask which of the owner's claim parts (signed lists of blocks to keep) a node stores.

    The node may be the local node. The reply is paginated, and continues after the digest `after`.
    """

    code = 272
    node: Id
    after: Annotated[bytes, Meta(max_length=32)] = b""


class FetchPartAt(Request[Got], frozen=True, array_like=True):
    """Fetch a claim part (a signed list of blocks to keep) from a node, without verifying it."""

    code = 273
    node: Id
    digest: Id


class FetchOnline(Request[Got], frozen=True, array_like=True):
    """Get a block from the local store or an online holder, without dialling offline nodes."""

    code = 274
    id: Id
    size: Count = 0


class ListOutages(Request["Outages"], frozen=True, array_like=True):
    """Ask which nodes fell silent in the middle of a session, and are still away."""

    code = 275
    milliseconds: Count
    """Only the nodes that were last heard within this time are listed."""


class Outages(Message, frozen=True, array_like=True):
    """The reply to `ListOutages`. A node that has closed its session, for example because it stopped, is not listed."""

    code = 276
    nodes: NamedNodes = ()
