"""Why a user may not use a home: the sentence names who owns it, the hint what to type."""

from __future__ import annotations

import pytest

from capsa.core.health.diagnosis.home import no_access
from capsa.errors import HomeError


@pytest.mark.parametrize(
    ("error", "says", "hint"),
    [
        (
            no_access("/home/ann/x", ["lock"], owner="root", user="ann"),
            "root owns lock in the data directory /home/ann/x, and ann may not use it.",
            "Run: sudo chown -R ann /home/ann/x",
        ),
        (
            no_access("/home/ann/my x", ["a", "b", "c", "d", "e"], owner="root", user="ann"),
            "root owns a, b, c and 2 more in the data directory /home/ann/my x, and ann may not use it.",
            "Run: sudo chown -R ann '/home/ann/my x'",
        ),
        (
            no_access("/home/ann/x", ["home.json"], owner="ann", user="ben", others_home=True),
            "The data directory /home/ann/x belongs to ann, and ben may not use it.",
            "Run capsa as ann, or name another data directory with --home.",
        ),
        (
            no_access("/home/ann/x", ["store"], owner="ann", user="ann"),
            "ann has no permission to use store in the data directory /home/ann/x.",
            "Run: chmod -R u+rwX /home/ann/x",
        ),
    ],
)
def test_it_names_the_owner_and_what_to_type(error: HomeError, says: str, hint: str) -> None:
    assert (error.message, error.hint) == (says, hint)
