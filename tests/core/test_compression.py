"""Compression where it pays, and decompression within a bound. The vectors of packs have the malformed frames."""

from __future__ import annotations

import random

import pytest

from capsa.core.compression import Compressor, decompress
from capsa.errors import FormatError
from tests.core.files.packed import text


def noise(size):
    return random.Random(size).randbytes(size)


def test_one_compressor_makes_frames_that_stand_alone():
    compressor = Compressor()
    for size in (300, 65_536, 65_537, 300, 600_000, 65_537):
        frame = compressor.shrink(memoryview(text(size)))
        assert len(frame) < 0.7 * size
        assert decompress(frame, size) == text(size)


@pytest.mark.parametrize("size", [0, 1, 1000, 49_152, 49_153, 600_000])
def test_noise_stays_as_it_is(size):
    assert Compressor().shrink(noise(size)) is None


@pytest.mark.parametrize(("zeros", "shrinks"), [(200, False), (450, True)])
def test_less_than_three_percent_are_not_worth_it(zeros, shrinks):
    assert (Compressor().shrink(noise(10_000 - zeros) + bytes(zeros)) is not None) is shrinks


def test_samples_lie_behind_the_header():
    compressor = Compressor()
    assert not compressor.may_shrink(bytes(50_000) + noise(500_000))
    assert compressor.may_shrink(noise(50_000) + text(500_000))


def test_the_bound_is_exact():
    frame = Compressor().shrink(bytes(1000))
    assert decompress(frame, 1000) == decompress(frame, 2000) == bytes(1000)
    for size_max in (0, 999):
        with pytest.raises(FormatError, match="longer"):
            decompress(frame, size_max)


def test_a_frame_is_refused_wherever_it_is_cut_short():
    frame = Compressor().shrink(text(300))
    for size in range(len(frame)):
        with pytest.raises(FormatError):
            decompress(frame[:size], 300)
