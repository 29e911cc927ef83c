"""The names of snapshots in a mount."""

from __future__ import annotations

from datetime import UTC
from types import SimpleNamespace
from zoneinfo import ZoneInfo

from capsa.core.snapshots.folder_names import name_folders, name_links
from capsa.core.snapshots.moments import parse_moment

NOON = 1_798_372_800


def snapshot(letter, created=NOON, name=""):
    return SimpleNamespace(id=letter * 16, created=created, name=name, number=0)


def test_a_name_is_a_time_that_at_takes():
    [name] = name_folders([snapshot("a")], {}, UTC).values()
    assert name == "2026-12-27T12:00:00" and parse_moment(name, NOON, UTC) == NOON + 1


def test_snapshots_of_one_second_or_of_the_hour_that_comes_twice_differ():
    twice = 1_792_888_200  # 02:30 on the night when Berlin's summer ends
    found = name_folders([snapshot("b", twice), snapshot("a", twice), snapshot("c", twice + 3600)], {}, ZoneInfo("CET"))
    assert [*found.values()] == [f"2026-10-25T02:30:00{end}" for end in ("", "-bbbbbbbb", "-cccccccc")]


def test_a_name_never_passes_to_another_snapshot():
    given = name_folders([snapshot("b")], {}, UTC)
    assert name_folders([snapshot("a")], given, UTC) == {**given, "a" * 16: "2026-12-27T12:00:00-aaaaaaaa"}


def test_a_link_leads_to_the_newest_of_its_name_and_is_a_name_that_a_folder_can_have():
    names = ["tax", "tax", "a/b", "a-b", "..", "latest", "2026-12-27T12:00:00", "\U0001f600" * 64]
    snapshots = [
        snapshot(letter, NOON + at, name) for at, (letter, name) in enumerate(zip("abcdefgh", names, strict=True))
    ]
    links = name_links(snapshots, name_folders(snapshots, {}, UTC))
    assert links.pop("tax") == "2026-12-27T12:00:01"
    assert [*links] == [
        "a-b",
        "a-b-dddddddd",
        "..-eeeeeeee",
        "latest-ffffffff",
        f"{names[6]}-gggggggg",
        "\U0001f600" * 61,
    ]
