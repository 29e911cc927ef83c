from __future__ import annotations

from capsa.core.meters import Meter


def test_the_rate_is_that_of_the_last_seconds() -> None:
    meter = Meter()
    meter.note(0.0, 0)
    assert meter.rate == 0.0
    for second in range(1, 11):
        meter.note(float(second), 100 * second)
    assert meter.rate == 100.0
    for second in range(11, 21):
        meter.note(float(second), 1000 + 1000 * (second - 10))
    assert meter.rate == 1000.0


def test_a_meter_counts_from_where_it_began_even_if_the_node_begins_anew() -> None:
    meter = Meter(1000)
    meter.note(0.0, 1000)
    meter.note(1.0, 1500)
    assert (meter.total, meter.rate) == (500, 500.0)
    meter.note(2.0, 100)  # it was restarted
    meter.note(4.0, 300)
    assert (meter.total, meter.rate) == (800, 200.0)
