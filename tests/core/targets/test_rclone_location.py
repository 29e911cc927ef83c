"""Which texts are locations for rclone."""

from __future__ import annotations

import pytest

from capsa.core.targets.rclone_location import parse_rclone_location
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("text", "remote", "path"),
    [
        ("drive:", "drive", ""),
        ("nas:/", "nas", "/"),
        ("nas:/volume//a/./b/", "nas", "/volume/a/b"),
        ("ann@büro 2.0:--a, b=c:d", "ann@büro 2.0", "--a, b=c:d"),
    ],
)
def test_a_location_has_one_form(text, remote, path):
    location = parse_rclone_location(f"rclone:{text}")
    assert (location.remote, location.path, str(location)) == (remote, path, f"rclone:{remote}:{path}")


@pytest.mark.parametrize(
    "text",
    [
        *("dav,pass=SECRET:a", ":webdav,pass=SECRET:a", ":local:SECRET", "https://ann:SECRET@host/a"),
        *("SECRET", "/SECRET:a", "--config=SECRET:a", "-v:SECRET", " a:SECRET", "a :SECRET"),
        *("a:../SECRET", "a:b\\SECRET", "a:SECRET\n", "a:SECRET\0", "a:SECRET\udcff", "a:" + "SECRET" * 200),
    ],
    ids=lambda text: ascii(text[:30]),
)
def test_anything_else_is_refused_without_repeating_it(text):
    with pytest.raises(UsageError) as raised:
        parse_rclone_location(f"rclone:{text}")
    assert "SECRET" not in raised.value.message + raised.value.hint
