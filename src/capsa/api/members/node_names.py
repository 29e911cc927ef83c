"""Find the nodes that a word names: a node, an owner or a zone, as `capsa peers` shows them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final

from capsa.core.control.status import PeerLine
from capsa.core.ids import format_id
from capsa.errors import NotFoundError, UsageError

ID_SHOWN: Final = 12
"""Characters of an id that are enough: `capsa peers` shows so many."""


def find_nodes(word: str, peers: Sequence[PeerLine]) -> list[PeerLine]:
    """Return the nodes that a word names, in upper or lower case.

    Raises `NotFoundError` if it names nothing, `UsageError` if it could mean different nodes.
    """
    wanted = word.strip().casefold()
    meanings: defaultdict[tuple[str, bytes], set[bytes]] = defaultdict(set)
    for peer in peers if wanted else ():
        if peer.name.casefold() == wanted:
            meanings["name", peer.owner].add(peer.node)
        if peer.zone.casefold() == wanted:
            meanings["zone", b""].add(peer.node)
        for kind, identifier in (("node", peer.node), ("owner", peer.owner)):
            if len(wanted) >= ID_SHOWN and format_id(identifier).startswith(wanted):
                meanings[kind, identifier].add(peer.node)
    different = {frozenset(nodes) for nodes in meanings.values()}
    if not different:
        known = {name.casefold(): name for peer in peers for name in (peer.name, peer.zone) if name}
        near = " or ".join(f"'{known[name]}'" for name in get_close_matches(wanted, known))
        hint = f"Did you mean {near}?" if near else "'capsa peers' lists them."
        raise NotFoundError(f"No node, owner or zone is called {word!r}.", hint)
    nodes = [peer for peer in peers if any(peer.node in meaning for meaning in different)]
    if len(different) > 1:
        ids = ", ".join(f"{format_id(peer.node)[:ID_SHOWN]} ({peer.name})" for peer in nodes)
        raise UsageError(f"{word!r} could mean different nodes.", f"Give the ids of those that you mean: {ids}.")
    return nodes
