"""When a server pings another one, and when that one counts as silent."""

from __future__ import annotations

import pytest

from capsa.core.peers.heartbeats import Pulse, take_pulse


@pytest.mark.parametrize(
    ("traffic", "expected"),
    [
        pytest.param("bbbb", "....", id="a busy session needs no ping"),
        pytest.param("iiii", "pppp", id="a server that only receives lets itself be heard"),
        pytest.param("b-----", ".p.SSS", id="a quiet server is pinged once"),
        pytest.param("booooo", ".p.SSS", id="sent bytes are no sign of life"),
        pytest.param("b--b--b", ".p..p..", id="a late answer is in time"),
        pytest.param("b---b-", ".p.S.p", id="any byte ends the silence"),
    ],
)
def test_pings_and_silence_follow_the_bytes_of_each_tick(traffic, expected):
    """Bytes go `i`n, `o`ut, `b`oth ways or not at all. The results are a `p`ing, `S`ilence or nothing."""
    pulse, results = Pulse(), ""
    for moved in traffic:
        received_size = pulse.received_size + (moved in "ib")
        pulse = take_pulse(pulse, received_size=received_size, sent_size=pulse.sent_size + (moved in "ob"))
        results += "p" if pulse.needs_ping else "S" if pulse.is_silent(patience_ticks=2) else "."
    assert results == expected
