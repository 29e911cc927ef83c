"""Sums of block ids: frozen vectors, and which groups a change shows in."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from blake3 import blake3

from capsa.core.copies.inventories import GROUPS, GroupSums, changed_groups, pack_sums, root_of, sum_of, unpack_sums
from capsa.errors import ProtocolError

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "inventories.json").read_text())


def id_of(name: str) -> bytes:
    return blake3(name.encode()).digest()


def sums_of(parts: dict[str, list[str]]) -> bytes:
    groups = GroupSums()
    for part, blocks in parts.items():
        groups.add(id_of(part), sum_of([id_of(block) for block in blocks]))
    return groups.packed()


@pytest.mark.parametrize("case", VECTORS["cases"], ids=lambda case: case["name"])
def test_vectors(case: dict[str, Any]) -> None:
    packed = sums_of(case["parts"])
    nonzero = {str(group): each for group, each in enumerate(unpack_sums(packed, GROUPS)) if each}
    assert nonzero == case["sums"]
    assert root_of(packed).hex() == case["root"]


def test_a_lost_block_shows_in_the_group_of_its_part() -> None:
    whole, less = sums_of({"part": ["a", "b"], "other": ["c"]}), sums_of({"part": ["a"], "other": ["c"]})
    assert changed_groups(whole, less) == {id_of("part")[0]}
    assert changed_groups(whole, whole) == set()
    assert changed_groups(b"", whole) == set(range(GROUPS))


@pytest.mark.parametrize("size", [0, 8 * GROUPS - 1, 8 * GROUPS - 8, 8 * GROUPS + 8])
def test_sums_of_the_wrong_length(size: int) -> None:
    with pytest.raises(ProtocolError):
        changed_groups(pack_sums([0] * GROUPS), bytes(size))
