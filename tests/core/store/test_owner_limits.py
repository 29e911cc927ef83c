"""How much of its space a node leaves to one owner."""

from __future__ import annotations

import pytest

from capsa.core.store.owner_limits import fair_share, is_reached, limit_in_bytes, parse_limit
from capsa.errors import UsageError

GB = 10**9


@pytest.mark.parametrize(
    ("text", "limit", "size"),
    [
        ("200GB", 200 * GB, 200 * GB),
        ("0", 0, 0),
        ("0 GB", 0, 0),
        (" 25 % ", "25%", 100 * GB),
        ("100%", "100%", 400 * GB),
        ("Fair", "fair", None),
    ],
)
def test_a_limit_is_a_size_or_a_share(text: str, limit: int | str, size: int | None) -> None:
    assert parse_limit(text) == limit
    assert limit_in_bytes(limit, 400 * GB) == size


@pytest.mark.parametrize("text", ["", "much", "%", "101%", "-1%", "2.5%", "1000%", "0.25"])
def test_a_limit_that_is_none_is_refused(text: str) -> None:
    with pytest.raises(UsageError):
        parse_limit(text)


@pytest.mark.parametrize(
    ("used", "owners", "kept_by", "share"),
    [
        (0, 0, 0, 400),
        (319, 4, 0, 400),  # there is plenty
        (320, 4, 0, 100),
        (400, 4, 90, 100),
        (400, 4, 150, 150),  # they keep more in return
        (400, 1, 0, 400),  # there are no others to leave it to
        (400, 0, 0, 400),
    ],
)
def test_scarce_space_is_left_to_those_who_use_little(used: int, owners: int, kept_by: int, share: int) -> None:
    assert fair_share(capacity=400 * GB, used=used * GB, owners=owners, kept_by=kept_by * GB) == share * GB


def test_a_limit_is_reached_where_no_transfer_fits() -> None:
    assert is_reached(100 * GB, 100 * GB) and is_reached(200 * GB, 100 * GB)
    assert is_reached(100 * GB - 1_000_000, 100 * GB)
    assert not is_reached(99 * GB, 100 * GB) and not is_reached(0, 100)
