"""How many files may leave the current view with one put."""

from __future__ import annotations

import pytest

from capsa.core.files.mirror import MirrorLimit, parse_mirror_limit
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("limit", "files", "most"),
    [("10%", 1000, 100), ("10%", 20, 5), ("30%", 1000, 300), ("0%", 10, 0), ("0", 10, 0), ("400", 10, 400)],
)
def test_a_share_or_a_number_may_go(limit: str, files: int, most: int) -> None:
    assert parse_mirror_limit(limit).most(files) == most


def test_a_tenth_may_go_by_default_and_what_is_no_limit_is_refused() -> None:
    assert parse_mirror_limit("10%") == MirrorLimit()
    for text in ("", "much", "-1", "1.5%", "%"):
        with pytest.raises(UsageError):
            parse_mirror_limit(text)
