"""How many files are sealed and sent together."""

from __future__ import annotations

import pytest

from capsa.client.encode.sender import FILES_TOGETHER, in_batches
from capsa.core.encryption import sealed_size
from capsa.core.files.pages import INLINE_SIZE_MAX

SIZE_MAX = 2 * 1024 * 1024
ROOT_SIZE = 200
"""About how many bytes a root page has beside the file that lies in it."""


@pytest.mark.parametrize("size", [0, 100, 8_000, 16_384, 40_000, INLINE_SIZE_MAX])
def test_small_files_of_one_go_fit_into_a_message_of_two_megabytes(size: int) -> None:
    sizes = [size] * 1000
    found = list(in_batches(sizes, INLINE_SIZE_MAX))
    assert [index for batch in found for index in range(1000)[batch]] == list(range(1000)), "each once, in order"
    longest = max(batch.stop - batch.start for batch in found)
    assert longest * sealed_size(size + ROOT_SIZE) <= SIZE_MAX
    assert longest == FILES_TOGETHER or (longest + 20) * sealed_size(size + ROOT_SIZE) > SIZE_MAX


@pytest.mark.parametrize("size", [None, 1 << 40])
def test_few_files_are_open_at_once_that_are_not_small(size: int | None) -> None:
    assert max(batch.stop - batch.start for batch in in_batches([size] * 1000, INLINE_SIZE_MAX)) < 32


def test_no_files_take_no_go() -> None:
    assert list(in_batches([], INLINE_SIZE_MAX)) == []
