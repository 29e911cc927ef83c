"""What a node's log says of a month: what lasts, once, in a sentence."""

from __future__ import annotations

from collections.abc import Iterable

from capsa.core.health.event_log import COPYING_SECONDS, LASTS_SECONDS, EventLog, Observation, OtherNode, TargetDisk
from capsa.core.ids import NodeId

BEN, EVE = NodeId(b"b" * 32), NodeId(b"e" * 32)
MINUTE = 60.0


def ben(alive: bool, silent_s: float = 0.0) -> OtherNode:
    return OtherNode(BEN, "Ben", alive, silent_s)


def told(diary: EventLog, looks: Iterable[Observation], began: float = 0.0) -> list[str]:
    """What the log says when the node sees this, a minute between each look."""
    return [entry.text for at, seen in enumerate(looks) for entry in diary.read(seen, began + at * MINUTE)]


def test_a_member_that_comes_and_goes_is_told_when_it_lasts() -> None:
    diary = EventLog()
    assert told(diary, [Observation(others=[ben(True)])]) == ["1 of 1 other node answers."]
    flaps = [Observation(others=[ben(minute % 5 > 1, 60.0)]) for minute in range(1000)]
    assert told(diary, flaps, MINUTE) == []
    away = [Observation(others=[ben(False, minute * MINUTE)]) for minute in range(120)]
    [gone] = told(diary, away, 1e6)
    assert gone.startswith("Ben (") and gone.endswith(") does not answer, for 10 min 0 s now.")
    [back] = told(diary, [Observation(others=[ben(True)])] * 120, 2e6)
    assert back.startswith("Ben (") and back.endswith(") is back, after 1 h 59 min.")


def test_who_joins_and_who_leaves_is_named() -> None:
    diary = EventLog()
    both = [ben(True), OtherNode(EVE, "Eve", True, 0.0)]
    said = told(
        diary, [Observation(), Observation(others=both[:1]), Observation(others=both), Observation(others=both[1:])]
    )
    assert [text.partition("(")[0] for text in said[:2]] == ["Ben ", "Eve "]
    assert said[2].endswith("no longer belongs to the network.")


def test_the_first_look_names_who_is_away_and_no_more_than_a_few() -> None:
    others = [OtherNode(NodeId(bytes([n]) * 32), f"n{n}", False, 3 * 86400.0) for n in range(30)]
    [text] = told(EventLog(), [Observation(others=[*others, ben(True)])])
    assert text.startswith("1 of 31 other nodes answers. Away: n0 (")
    assert text.endswith("(for 3 days) and 22 more.")


def test_a_full_disk_is_told_at_once_and_its_end_when_it_lasts() -> None:
    diary = EventLog()
    looks = (
        [Observation(full=True)] * 3
        + [Observation(full=minute % 2 == 0) for minute in range(100)]
        + [Observation()] * 100
    )
    entries = [entry for at, seen in enumerate(looks) for entry in diary.read(seen, at * MINUTE)]
    assert [entry.urgent for entry in entries] == [True, False]
    assert "has space again" in entries[1].text


def test_a_failed_disk_and_the_end_of_scrubbing_are_told_once() -> None:
    diary = EventLog()
    fine = Observation(scrub_finished=5, scrub_size=10**9)
    assert told(diary, [fine, fine]) == []
    assert told(diary, [Observation(scrub_finished=9, scrub_size=2 * 10**9, scrub_damaged=3)] * 5, 1e3) == [
        "All data on this disk was read again and checked, 2.0 GB: 3 blocks damaged."
    ]
    assert told(diary, [Observation(scrub_finished=0, scrub_size=10**7)], 5e3) == []  # the next pass begins
    [failed] = told(diary, [Observation(scrub_finished=0, failure="It broke.")] * 5, 1e4)
    assert failed.endswith("It broke.")


def test_copies_are_told_when_they_are_made_or_once_an_hour() -> None:
    diary = EventLog()
    minutes = round(2.5 * COPYING_SECONDS / MINUTE)
    growing = [Observation(copied={"Ben": minute * 10**6, "this home": 0}) for minute in range(1, minutes)]
    said = told(diary, [Observation(), *growing, growing[-1], growing[-1]])
    assert len(said) == 4  # at the beginning, twice meanwhile, and at the end
    assert all(text.startswith("Missing copies for Ben were made on other nodes, ") for text in said)
    assert LASTS_SECONDS < COPYING_SECONDS


def test_a_disk_is_named_once_after_it_was_plugged_in_and_has_caught_up() -> None:
    absent, behind, ready = (
        Observation(disks=[TargetDisk("1f", "USB-1", *state, "everything")])
        for state in ((False, True), (True, False), (True, True))
    )
    diary = EventLog()
    assert told(diary, [ready, behind, ready]) == [], "it has been plugged in all the time"
    assert told(diary, [absent, absent, behind, behind]) == []
    [entry] = diary.read(ready, 0.0)
    assert (entry.text, entry.for_desktop) == ("USB-1 has everything, and can be unplugged.", True)
    assert told(diary, [ready, behind, ready]) == []
    assert told(diary, [absent, ready, ready]) == [entry.text]
