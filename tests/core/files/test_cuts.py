"""Cuts by content. They are frozen, since other cuts would have every large file sent again."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from blake3 import blake3

from capsa.core.files.chunker import Chunker
from capsa.core.files.pages import Shape
from tests.core.files.packed import SECRET, SHAPE

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "cuts.json").read_text())["cuts"]
DATA = blake3(b"cuts").digest(50_000)


def cut(data, portion=None, secret=SECRET, shape=SHAPE):
    """Return the chunks of bytes that come in portions of a size, and whose end is known only afterwards."""
    cutter, portion = Chunker(secret, shape), portion or len(data) + 1
    chunks = [one for at in range(0, len(data), portion) for one in cutter.cut(data[at : at + portion], last=False)]
    return [bytes(chunk) for chunk in (*chunks, *cutter.cut(b"", last=True))]


@pytest.mark.parametrize("portions", [1, 2, 7, 97])
@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: f"{vector['secret'][:4]} {vector['cut_size']}")
def test_cuts_are_frozen(vector, portions):
    data, shape = blake3(b"cuts").digest(vector["size"]), Shape(cut_size=vector["cut_size"])
    chunks = cut(data, len(data) // portions, bytes.fromhex(vector["secret"]), shape)
    assert " ".join(str(len(chunk)) for chunk in chunks) == vector["lengths"]
    assert b"".join(chunks) == data


@pytest.mark.parametrize("portion", [1, 63, 64, 65, 255, 1023, 1024, 1025])
def test_the_size_of_portions_changes_no_cut(portion):
    data = DATA[:6000] + bytes(3000)
    assert cut(data, portion) == [bytes(chunk) for chunk in Chunker(SECRET, SHAPE).cut(data, last=True)]


@pytest.mark.parametrize("data", [DATA, bytes(50_000)], ids=["noise", "zeros"])
def test_chunks_keep_to_their_bounds(data):
    *lengths, last = map(len, cut(data))
    assert SHAPE.cut_size // 4 <= min(lengths) and max(*lengths, last) <= SHAPE.cut_size_max


@pytest.mark.parametrize("data", [b"", b"a"])
def test_there_are_no_empty_chunks(data):
    assert cut(data) == ([data] if data else [])


@pytest.mark.parametrize("inserted", [b"a", b"ab", bytes(100)], ids=len)
def test_an_insertion_changes_only_the_chunks_around_it(inserted):
    before, after = cut(DATA), cut(DATA[:20_000] + inserted + DATA[20_000:])
    assert len(before) > 100
    assert 1 <= len(set(after) - set(before)) <= 4


def test_each_owner_has_other_cuts():
    assert len({tuple(map(len, cut(DATA, secret=bytes([number]) * 32))) for number in range(20)}) == 20


@pytest.mark.full
def test_the_cuts_are_the_same_without_the_compiled_extension():
    script = """
import sys
sys.modules["pyfastcdc.cy"] = None
from tests.core.files.test_cuts import VECTORS, test_cuts_are_frozen
for vector in VECTORS:
    test_cuts_are_frozen(vector, 2)
"""
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=Path(__file__).parents[3], capture_output=True, text=True, check=True
    )
    assert "fallback to pure python" in done.stderr
