"""The sentence about the files: never green while a copy is missing, and always with what to do."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

from capsa.core.health.verdict import FileCounts, HealthFacts, Safety, describe_health, tell_end, tell_since

NOW = datetime(2026, 12, 15, 14, 0, tzinfo=UTC)  # a Tuesday
SAFE = HealthFacts(FileCounts(4000, 4000, 4000), lacking=False, keepers=("Cleo", "Ben"), others=2, answering=2)
PART = FileCounts(4000, 212, 212)
ALONE = HealthFacts(FileCounts(12, 0, 12), lacking=False, keepers=())


@pytest.mark.parametrize(
    ("facts", "safety", "sentence"),
    [
        (SAFE, Safety.SAFE, "Safe at Ben's and Cleo's: all 4,000 files."),
        (replace(SAFE, counts=None), Safety.SAFE, "Safe at Ben's and Cleo's: all files."),
        (
            replace(SAFE, counts=PART, lacking=True, keepers=("Ben",), others=1, answering=1, seconds_left=2 * 86400),
            Safety.WORKING,
            "Safe at Ben's: 212 of 4,000 files, the rest by Thursday; leave both computers on.",
        ),
        (
            replace(SAFE, counts=FileCounts(9, 9, 8), lacking=True),
            Safety.WORKING,
            "Safe at Ben's and Cleo's: all 9 files; 1 file still lacks a copy, the rest follows; "
            "leave the computers on.",
        ),
        (
            replace(SAFE, counts=FileCounts(9, 9, 8), lacking=True, answering=1, wanted=2),
            Safety.WORKING,
            "Safe at Ben's and Cleo's: all 9 files; 1 file still lacks a copy until more computers are on.",
        ),
        (
            replace(SAFE, counts=FileCounts(9, 9, 0), lacking=True, wanted=3),
            Safety.WORKING,
            "Safe at Ben's and Cleo's: all 9 files; 9 files still lack a copy until another person joins: "
            "send an invite.",
        ),
        (
            replace(SAFE, counts=FileCounts(9, 4, 4), lacking=True, keepers=("Ben",), full=("Ben",)),
            Safety.RISK,
            "Safe at Ben's: 4 of 9 files, Ben has no more room for you: ask for more, or invite another person.",
        ),
        (
            replace(ALONE, lacking=True, others=1, heard=NOW - timedelta(days=4)),
            Safety.RISK,
            "Only on this computer: nobody else answers since Friday.",
        ),
        (
            replace(SAFE, answering=0, heard=NOW - timedelta(hours=2)),
            Safety.RISK,
            "Safe at Ben's and Cleo's: all 4,000 files, but nobody else answers since 12:00.",
        ),
        (
            replace(SAFE, answering=0, others=1, keepers=("Ben",), away=("Ben",), back=NOW + timedelta(days=20)),
            Safety.WORKING,
            "Safe at Ben's: all 4,000 files, but Ben is away until 4 January 2027.",
        ),
        (
            replace(SAFE, answering=0, away=("Cleo", "Ben"), back=NOW + timedelta(days=2)),
            Safety.WORKING,
            "Safe at Ben's and Cleo's: all 4,000 files, but Ben and Cleo are away, the first until 17 December.",
        ),
        (
            replace(ALONE, counts=None, others=2, answering=2),
            Safety.RISK,
            "No other computer has copies of files that were stored from this one.",
        ),
        (ALONE, Safety.RISK, "Only on this computer: all 12 files. Invite a person who will keep copies for you."),
        (
            replace(SAFE, counts=FileCounts(40, 38, 38, 2), answering=1),
            Safety.LOST,
            "2 files of 40 are on no computer now: switch on all computers that had copies.",
        ),
        (
            replace(SAFE, trouble="the disk is full"),
            Safety.RISK,
            "Safe at Ben's and Cleo's: all 4,000 files. But the disk is full.",
        ),
        (
            replace(SAFE, keepers=("Ben", "Cleo", "Dora", "Emil", "Fay"), own_keeper=True),
            Safety.SAFE,
            "Safe at Ben's, Cleo's and 3 others' and on another computer of yours: all 4,000 files.",
        ),
        (
            replace(SAFE, counts=FileCounts(45, 45, 45, unknown=1)),
            Safety.WORKING,
            "Safe at Ben's and Cleo's: all 45 files. Nobody can tell about 1 file more now: some computers are off.",
        ),
        (
            replace(SAFE, counts=FileCounts(45, 45, 45, unknown=1), answering=0),
            Safety.RISK,
            "Safe at Ben's and Cleo's: all 45 files, but nobody else answers.",
        ),
        (
            replace(SAFE, counts=FileCounts(0, 0, 0, unknown=7), answering=0),
            Safety.WORKING,
            "Nobody can tell about 7 files now: some computers are off.",
        ),
        (replace(SAFE, keepers=()), Safety.SAFE, "Safe on other computers: all 4,000 files."),
        (replace(SAFE, counts=FileCounts(0, 0, 0)), Safety.EMPTY, "Nothing is stored yet."),
    ],
)
def test_the_sentence_says_where_how_many_and_what_to_do(facts: HealthFacts, safety: Safety, sentence: str) -> None:
    assert describe_health(facts, NOW) == (safety, sentence)


def test_it_is_never_green_while_anything_is_missing() -> None:
    for files in (
        None,
        FileCounts(3, 2, 2),
        FileCounts(3, 3, 2),
        FileCounts(3, 0, 0),
        FileCounts(3, 2, 2, 1),
        FileCounts(3, 3, 3, 0, 1),
    ):
        for keepers in ((), ("Ben",)):
            for answering in (0, 1):
                facts = HealthFacts(files, lacking=files is None, keepers=keepers, others=1, answering=answering)
                assert describe_health(facts, NOW)[0] is not Safety.SAFE, facts


def test_times_are_told_as_people_do() -> None:
    ends = {30: "in a minute", 1200: "in 20 minutes", 4 * 3600: "by 19:00", 86400: "by tomorrow"}
    assert {seconds: tell_end(NOW, seconds) for seconds in ends} == ends
    assert tell_end(NOW, 30 * 86400) == "by 14 January 2027"
    assert tell_end(NOW, 10**12)
    assert [tell_since(NOW, NOW - timedelta(days=days)) for days in (1, 3, 20)] == [
        "yesterday",
        "Saturday",
        "25 November",
    ]
