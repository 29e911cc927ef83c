"""Packed files, frozen as they are read: what zstd writes differs between its versions."""

from __future__ import annotations

import json
import tracemalloc
from pathlib import Path

import pytest

from capsa.core.files.caps import parse_cap
from capsa.core.files.chunks import is_chunk, open_root
from capsa.core.files.packs import key_of, seal_piece, unseal_piece
from capsa.core.files.tree import Metadata
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.errors import CapsaError
from tests.core.files.packed import METADATA, read_file

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "packs.json").read_text())


def stored(vector):
    """Return the cap of a vector, and its packs by their ids."""
    return parse_cap(vector["cap"]), {block_id(pack): pack for pack in map(bytes.fromhex, vector["packs"])}


@pytest.mark.parametrize("vector", VECTORS["pieces"], ids=lambda vector: vector["label"])
def test_keys_and_pieces_are_frozen(vector):
    label = Label[vector["label"]]
    content, nonce, key, piece = (bytes.fromhex(vector[name]) for name in ("content", "nonce", "key", "piece"))
    assert key_of(bytes.fromhex(VECTORS["secret"]), label, content) == key
    assert seal_piece(key, label, nonce, content) == piece
    assert unseal_piece(key, label, nonce, piece) == content


@pytest.mark.parametrize("vector", VECTORS["files"], ids=lambda vector: vector["what"])
def test_files_are_read_as_ever(vector):
    cap, packs = stored(vector)
    assert read_file(cap, packs) == vector["content"].encode()
    assert Metadata.of(open_root(cap, packs[cap.root])) == METADATA


@pytest.mark.parametrize("vector", VECTORS["fails"], ids=lambda vector: vector["why"])
def test_what_breaks_a_rule_is_refused_in_little_memory(vector):
    cap, packs = stored(vector)
    tracemalloc.start()
    try:
        with pytest.raises(CapsaError) as caught:
            read_file(cap, packs)
        assert tracemalloc.get_traced_memory()[1] < 1024 * 1024
    finally:
        tracemalloc.stop()
    assert caught.value.kind == vector["error"]
    assert ("newer capsa" in (caught.value.hint or "")) == vector["newer"]


def test_a_chunk_that_was_fetched_before_is_recognised_by_its_digest():
    [vector] = [one for one in VECTORS["files"] if one["what"].startswith("one chunk")]
    (cap, packs), content = stored(vector), vector["content"].encode()
    [entry] = open_root(cap, packs[cap.root]).entries
    assert is_chunk(entry, content)
    assert not is_chunk(entry, content[:-1] + b"!")
