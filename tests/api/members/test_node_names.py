"""A word names a node, an owner or a zone; or one sentence says why not."""

from __future__ import annotations

import pytest

from capsa.api.members.roster import find_nodes
from capsa.core.control.status import PeerLine
from capsa.core.ids import format_id
from capsa.core.members.names import ID_SHOWN
from capsa.errors import NotFoundError, UsageError


def peer(node: int, owner: int, name: str, zone: str = "") -> PeerLine:
    return PeerLine(bytes([node]) * 32, bytes([owner]) * 32, name, zone, "alive", (), 0, 0, 0.0)


ANN, ATTIC = peer(1, 101, "Ann", "Oslo"), peer(2, 101, "Ann", "Rome")
BEN, TWIN, OSLO = peer(3, 102, "Ben", "Rome"), peer(4, 103, "Ben"), peer(5, 104, "Oslo", "Oslo")
PEERS = (ANN, ATTIC, BEN, TWIN, OSLO, peer(6, 105, ""))


@pytest.mark.parametrize(
    ("word", "nodes"),
    [
        ("Ann", [ANN, ATTIC]),
        (" ann ", [ANN, ATTIC]),
        ("ROME", [ATTIC, BEN]),
        (format_id(BEN.node), [BEN]),
        (format_id(BEN.node)[:ID_SHOWN], [BEN]),
        (format_id(ANN.owner)[:ID_SHOWN], [ANN, ATTIC]),
    ],
)
def test_a_word_names_nodes(word: str, nodes: list[PeerLine]) -> None:
    assert find_nodes(word, PEERS) == nodes


@pytest.mark.parametrize("word", ["Ben", "oslo"])
def test_a_word_with_two_meanings_is_refused_and_the_ids_are_told(word: str) -> None:
    with pytest.raises(UsageError) as refused:
        find_nodes(word, PEERS)
    assert format_id((TWIN if word == "Ben" else OSLO).node)[:ID_SHOWN] in refused.value.hint


@pytest.mark.parametrize(
    ("word", "hint"),
    [
        ("Bem", "Did you mean 'Ben'?"),
        ("", "'capsa peers' lists them."),
        (format_id(BEN.node)[: ID_SHOWN - 1], "'capsa peers' lists them."),
    ],
)
def test_an_unknown_word_brings_the_nearest_names(word: str, hint: str) -> None:
    with pytest.raises(NotFoundError) as unknown:
        find_nodes(word, PEERS)
    assert unknown.value.hint == hint
