"""A range of a file has the bytes that the same slice of its content has."""

from __future__ import annotations

from itertools import product

import fsspec
import pytest

import capsa

# fsspec's `blockcache` leaves its own local file open.
pytestmark = pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")

DATA = bytes(range(100))
RANGES = [*product([None, 0, 20, -5, -150, 150], [None, 0, 19, -10, -150, 150])]


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("ranges") / "home"
    capsa.create_home(folder, copies=0)
    fs = fsspec.filesystem("capsa", home=str(folder))
    fs.pipe("folder/table", DATA)
    yield folder
    fs.close()


@pytest.mark.safety
@pytest.mark.parametrize("wrapper", [None, "dir", "simplecache", "filecache", "blockcache"])
def test_a_range_means_what_a_slice_means(root, wrapper):
    fs = fsspec.filesystem("capsa", home=str(root))
    path = "folder/table"
    if wrapper == "dir":
        fs = fsspec.filesystem("dir", path="folder", fs=fs)
        path = "table"
    elif wrapper:
        fs = fsspec.filesystem(wrapper, fs=fs)
    slices = [DATA[start:end] for start, end in RANGES]
    starts, ends = map(list, zip(*RANGES, strict=True))
    assert [fs.cat_file(path, start, end) for start, end in RANGES] == slices
    assert fs.cat_ranges([path] * len(RANGES), starts, ends) == slices
    assert fs.read_bytes(path, start=20, end=19) == b""
