"""The format of sidecars, and the arithmetic of their parity."""

from __future__ import annotations

import subprocess
import sys
from itertools import combinations
from random import Random
from zlib import crc32

import pytest
from blake3 import blake3
from msgspec.structs import replace

from capsa.core.bucket.objects import is_intact_object
from capsa.core.targets.layout import parity_path, prefix_of, protected_path
from capsa.core.targets.raid6 import compute_parities, recover_rows
from capsa.core.targets.sidecars import Geometry, ShardIndex, encode_sidecar, is_intact_sidecar
from capsa.errors import FormatError
from tests.core.targets.parity_reference import PREFIX, reference_sidecar, sample_object
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("parity")
NAME, PIECES = sample_object(100)
every_vector = pytest.mark.parametrize("vector", VECTORS["sidecars"], ids=lambda vector: vector["content_size"])


@every_vector
def test_a_sidecar_is_frozen(vector):
    name, pieces = sample_object(vector["content_size"])
    sidecar = b"".join(encode_sidecar(name, pieces))
    assert (str(name), blake3(sidecar).hexdigest()) == (vector["name"], vector["blake3"])
    assert len(sidecar) == Geometry.of(name).sidecar_size == vector["size"]
    assert is_intact_sidecar(name, sidecar)


@pytest.mark.full
@every_vector
def test_the_specification_gives_the_same_sidecar(vector):
    name, pieces = sample_object(vector["content_size"])
    assert reference_sidecar(name, data := b"".join(pieces)) == b"".join(encode_sidecar(name, [b"", data]))


@pytest.mark.parametrize("reason", VECTORS["rejected_index_starts"])
def test_an_index_is_rejected_despite_a_right_checksum(reason):
    def parse(start):
        padded = bytes.fromhex(start).ljust(4092, b"\0")
        return ShardIndex.parse(NAME, padded + crc32(padded).to_bytes(4, "little"))

    assert parse(VECTORS["sidecars"][0]["start"])
    with pytest.raises(FormatError):
        parse(VECTORS["rejected_index_starts"][reason])


@pytest.mark.parametrize("count", [1, 2, 9, pytest.param(89, marks=pytest.mark.full)])
def test_any_two_rows_or_parities_may_be_lost(count):
    rows = [Random(number).randbytes(16) for number in range(count)]
    column = [*rows, *compute_parities(reversed(rows), 16)]
    for lost in combinations(range(-1, count + 2), 2):
        *left, p, q = (None if number in lost else one for number, one in enumerate(column))
        assert recover_rows(left, p, q, 16) == {number: rows[number] for number in lost if 0 <= number < count}


def test_a_full_object_costs_under_five_percent():
    for size in range(8 * 2**20, 17 * 2**20, 50_000):
        assert Geometry.of(replace(NAME, segment_size=size)).sidecar_size < 0.05 * size


def test_an_object_with_any_wrong_byte_is_not_intact():
    assert is_intact_object(NAME, data := b"".join(PIECES))
    assert not any(is_intact_object(NAME, data[:at] + bytes([one ^ 1]) + data[at + 1 :]) for at, one in enumerate(data))


@pytest.mark.parametrize("path", [f"{PREFIX}/{NAME}", f"states/{PREFIX}-0000000001-000000000001"])
def test_a_parity_file_belongs_to_the_prefix_of_its_original(path):
    assert protected_path(parity := parity_path(path)) == path
    assert prefix_of(parity) == prefix_of(f"{parity}.1-0.part") == PREFIX
    assert protected_path(path) is prefix_of(f"{parity}.jpg") is None


@pytest.mark.full
def test_numpy_is_imported_only_for_large_objects_and_may_fail(tmp_path):
    (tmp_path / "numpy.py").write_text("print('importing'); raise RuntimeError('This processor is too old.')")
    program = (
        "import capsa.node.targets.keeper; from capsa.core.targets.raid6 import compute_parities\n"
        "for size in (4096, 2**18): print(compute_parities([b'\\x80', b'\\x01'], size)[1][0])"
    )
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["28", "importing", "28"]
