"""Three of eight machines are lost for good, one after another, the home first: the others make up for each."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.big.large_files import check_pieces, write_pieces
from tests.big.members import members, sent

GIB = 1024**3
NAMES = ("ann", "ben", "cat", "dan", "eve", "fay", "gus", "hal")
COPIES = 4
SETTINGS = 'repair_after = "20s"\n'
TRAFFIC_MAX = 1.2
"""Bytes sent for each byte of a lost copy."""


@pytest.mark.usefixtures("own_loopback")
@pytest.mark.parametrize(
    "size", [pytest.param(GIB // 4, marks=pytest.mark.big), pytest.param(5 * GIB, marks=pytest.mark.long)]
)
def test_what_three_machines_held_is_made_again_each_time(room: Path, size: int) -> None:
    source, cap, got = room / "film", room / "film.cap", room / "film.got"
    with members(room / "homes", SETTINGS) as network:
        network.make(NAMES)
        write_pieces(source, "film", size)
        stored = network.ask("ann", "put", str(source))
        assert stored["copies"]["durable"] == COPIES
        cap.write_text(stored["cap"])
        source.unlink()
        whole = network.stored()
        for name in ("ann", "ben", "cat"):
            before = sent()
            lost = network.lose(name)
            network.wait_stored(whole)
            assert (sent() - before) / lost < TRAFFIC_MAX
        network.ask("hal", "get", "--cap-file", str(cap), "-o", str(got))
        check_pieces(got, "film", size)
