"""How a node loses its standing by audits, and wins it back."""

from __future__ import annotations

import pytest

from capsa.core.peers.reputation import Reputation


@pytest.mark.parametrize(
    ("audits", "trusted"),
    [
        ("", True),
        ("-", True),
        ("--", True),
        ("---", False),
        ("-+-+-", False),  # it keeps losing some
        ("--+++-", True),  # two disks were replaced, months apart
        ("---++", False),
        ("---+++", True),
        ("------+++", True),
        ("---++-++", False),
    ],
)
def test_a_node_is_trusted_until_it_keeps_losing_blocks_and_again_once_it_keeps_them(
    audits: str, trusted: bool
) -> None:
    standing = Reputation()
    for audit in audits:
        standing = standing.audited(whole=audit == "+")
    assert standing.trusted is trusted
