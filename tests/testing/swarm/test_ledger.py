"""The ledger's judgement by tables: what must be there, what may be, what must not."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.ledger import Ledger
from capsa.testing.swarm.violations import ViolationError


def stored(ledger: Ledger, content: bytes, now: float, device: str = "ann", *, unchanged: bool = False) -> None:
    """Put bytes under the key, with success."""
    ledger.acknowledge("key", ledger.begin_put(device, "key", content, now), now + 1, unchanged=unchanged)


def removed(ledger: Ledger, device: str = "ann") -> None:
    """Remove the key, with success."""
    ledger.acknowledge_removal(ledger.begin_removal(device, "key"), 10)


def test_what_was_stored_has_to_be_there() -> None:
    ledger = Ledger()
    stored(ledger, b"one", 0)
    ledger.check("key", [b"one"], "ann")
    with pytest.raises(ViolationError, match="has lost"):
        ledger.check("key", [], "ann")
    with pytest.raises(ViolationError, match="nobody put"):
        ledger.check("key", [b"one", b"two"], "ann")


def test_what_was_begun_may_be_there_or_not() -> None:
    ledger = Ledger()
    ledger.begin_put("ann", "key", b"one", 0)
    ledger.check("key", [], "ann")
    ledger.check("key", [b"one"], "ann")


def test_what_was_removed_does_not_come_back_unless_it_is_put_again() -> None:
    ledger = Ledger()
    stored(ledger, b"one", 0)
    removal = ledger.begin_removal("ann", "key")
    ledger.check("key", [], "ann")
    ledger.check("key", [b"one"], "ann")
    ledger.acknowledge_removal(removal, 10)
    with pytest.raises(ViolationError, match="came back"):
        ledger.check("key", [b"one"], "ann")
    stored(ledger, b"one", 5)
    ledger.check("key", [b"one"], "ann")


def test_what_is_retained_is_not_removed() -> None:
    ledger = Ledger()
    ledger.acknowledge("key", ledger.begin_put("ann", "key", b"one", 0, retained_until=20), 1, unchanged=False)
    removal = ledger.begin_removal("ann", "key")
    with pytest.raises(ViolationError, match="retained"):
        ledger.acknowledge_removal(removal, 19)
    ledger.acknowledge_removal(removal, 20)


def test_a_removal_need_not_know_what_another_device_put() -> None:
    ledger = Ledger()
    stored(ledger, b"one", 0, "desk")
    removed(ledger, "ann")
    ledger.check("key", [], "ann")
    ledger.check("key", [b"one"], "ann")
    stored(ledger, b"one", 5, "desk", unchanged=True)
    ledger.check("key", [], "ann")


def test_a_read_finds_what_its_device_stored_last() -> None:
    ledger = Ledger()
    stored(ledger, b"one", 0)
    stored(ledger, b"two", 2)
    ledger.check_read("key", b"two", 4, "ann")
    ledger.check_read("key", None, 4, "desk")
    with pytest.raises(ViolationError, match="older"):
        ledger.check_read("key", b"one", 4, "ann")
    with pytest.raises(ViolationError, match="not found"):
        ledger.check_read("key", None, 4, "ann")
    with pytest.raises(ViolationError, match="nobody put"):
        ledger.check_read("key", b"three", 4, "desk")
    ledger.begin_put("ann", "key", b"one", 3)
    ledger.check_read("key", b"one", 5, "ann")


@pytest.mark.parametrize(("overlaps", "unchanged"), [(True, True), (True, False), (False, True)])
def test_only_an_unchanged_put_that_overlaps_a_removal_may_be_removed_by_it(overlaps: bool, unchanged: bool) -> None:
    ledger = Ledger()
    stored(ledger, b"one", 0)
    removal = ledger.begin_removal("ann", "key")
    if not overlaps:
        ledger.acknowledge_removal(removal, 2)
    put = ledger.begin_put("ann", "key", b"one", 3, 0)
    ledger.acknowledge_removal(removal, 4)
    ledger.acknowledge("key", put, 5, unchanged=unchanged)
    if overlaps and unchanged:
        ledger.check("key", [], "ann")
    else:
        with pytest.raises(ViolationError, match="has lost"):
            ledger.check("key", [], "ann")
