"""What a remaining computer keeps of its search stays as it is."""

from __future__ import annotations

import pytest

from capsa.core.encoding import decode, encode
from capsa.errors import FormatError
from capsa.node.copies.inheritance_search import SearchProgress
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("inheritance")


def test_the_progress_is_frozen():
    lost, *unasked = (bytes([number]) * 32 for number in (1, 2, 3))
    progress = SearchProgress(frozenset([lost]), frozenset(unasked))
    assert encode(progress).hex() == VECTORS["inherited"]
    assert decode(SearchProgress, bytes.fromhex(VECTORS["inherited"]), size_max=1000) == progress


@pytest.mark.parametrize("vector", VECTORS["inherited_must_fail"], ids=lambda vector: vector["why"])
def test_what_is_no_progress_is_refused(vector):
    with pytest.raises(FormatError):
        decode(SearchProgress, bytes.fromhex(vector["inherited"]), size_max=1000)
