"""Which versions of a key are in conflict. The links lead to reports of the same cases in Syncthing."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.catalog.conflicts import (
    as_tracked,
    conflicting_versions,
    overtaken_versions,
    vector_for_acknowledgement,
    vector_for_write,
)
from capsa.core.catalog.entries import Dot, RemovalEntry, VersionEntry, encode_entry, read_entry
from capsa.core.catalog.labels import Labels, with_labels
from capsa.core.catalog.removals import Marker, VersionVector
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind


def play(story):
    """Return the entries of all computers after some steps.

    `a=x`: computer a writes x. `a~x`: it does so with an earlier release. `a<b`: it hears from b. `a-x`: it removes x.
    `a^x`: it records x again, as compaction and the bin do. `a!`: it acknowledges. `a/`: it adds a delete marker,
    and `a%` does so with an earlier release.
    """
    known = {name: [] for name in "abc"}
    for sequence, step in enumerate(story.split(), 1):
        entries, device, what = known[step[0]], step[0].encode() * 32, step[2:].encode() * 32
        view, dot, named = PathView.of("k", entries), Dot(device, sequence, 0), []
        old = next((one for one in (*view.versions, *view.removed) if one.digest == what), None)
        new = VersionEntry("k", dot, view.lamport + 1, Kind.FILE, 1, "a/b", 0, what, what, what[:16], what, 1, 1, 0)
        seen = {}
        match step[1]:
            case "=":
                entries.append(replace(new, dot=as_tracked(dot)))
                seen = vector_for_write(view, device)
            case "~":
                entries.append(new)
            case "<":
                entries += known[step[2]]
            case "-":
                named = [old.dot]
            case "^":
                entries.append(replace(old, dot=dot, claim=bytes([sequence]) * 16))
                named = [old.dot] if old in view.versions else []
            case "/":
                entries.append(Marker("k", as_tracked(dot), new.lamport, bytes(16), 0).as_entry())
                seen = vector_for_write(view, device)
            case "%":
                entries.append(Marker("k", dot, new.lamport, bytes(16), 0).as_entry())
            case "!":
                seen = vector_for_acknowledgement(view)
        if seen:
            entries.append(VersionVector("k", Dot(device, sequence, 1), new.lamport, tuple(seen.items())).as_entry())
        if named:
            entries.append(RemovalEntry("k", Dot(device, sequence, 1), new.lamport, tuple(named)))
    return list(dict.fromkeys(entry for entries in known.values() for entry in entries))


def hidden(entries):
    return "".join(chr(one.digest[0]) for one in conflicting_versions(PathView.of("k", entries)))


STORIES = {
    "in turn": ("a=1 b<a b=2 a<b a=3", ""),
    "twice on one computer": ("b=1 a<b a=2 a=3", ""),  # https://github.com/syncthing/syncthing/issues/2584
    "both create the key": ("a=1 b=2", "1"),  # https://github.com/syncthing/syncthing/issues/3742
    "the later write loses": ("a=1 b<a a=2 a=3 b=4", "4"),
    "the same content": ("a=1 a=2 b=3 b=2", ""),  # https://github.com/syncthing/syncthing/issues/4785
    "a removal and a write": ("a=1 b<a a-1 b=2", ""),  # https://github.com/syncthing/syncthing/issues/1722
    "one for each computer": ("a=1 a=2 b=3 c=4 c=5", "23"),  # https://github.com/syncthing/syncthing/issues/2282
    "both resolve it": ("a=1 b=2 a<b b<a a=3 b=4", "3"),  # https://github.com/syncthing/syncthing/issues/1658
    "the next write": ("a=1 b=2 b<a b=3", ""),
    "a write that has not heard of it": ("a=1 b=2 b=3", "1"),
    "acknowledged": ("a=1 b=2 c<a c<b c!", ""),
    "the accepted version loses later": ("a=1 b=2 a<b a! c=3", "2"),
    "the loser is removed": ("a=1 b=2 b<a b-1", ""),
    "the winner is compacted": ("a=1 b=2 b=3 a<b a^3", "1"),
    "the loser is compacted": ("a=1 b=2 b=3 b<a b^1", "1"),
    "restored from the bin": ("a=1 a-1 b<a b=2 c<b c^1", ""),
    "an earlier release writes last": ("a=1 b<a b~2", ""),
    "an earlier release loses": ("a~1 b=2", "1"),
    "after an upgrade": ("a~1 b<a b~2 b=3", ""),
    "a marker hides an unseen write": ("a=1 b<a a=2 b/", "2"),
    "a marker hides the first write": ("a=1 b=2 b/", "1"),
    "a marker after the write": ("a=1 b<a b/", ""),
    "a marker over the own write": ("a=1 a/", ""),
    "both delete it": ("a=1 b<a a=2 a/ b=3 b/", ""),
    "the deletion is acknowledged": ("a=1 b<a a=2 b/ c<a c<b c!", ""),
    "a write after the marker": ("a=1 b<a a=2 b/ a<b a=3", ""),
    "the hidden version is compacted": ("a=1 b<a a=2 b=3 b/ b<a b^2", "2"),
    "a marker of an earlier release": ("a=1 b<a b%", ""),
}


@pytest.mark.parametrize("name", STORIES)
def test_exactly_the_unseen_versions_are_in_conflict(name):
    story, expected = STORIES[name]
    assert hidden(play(story)) == hidden(reversed(play(story))) == expected


def test_only_the_first_write_after_another_computers_needs_a_note():
    assert sum(isinstance(one, RemovalEntry) for one in play("a=1 a=2 b<a b=3 b=4")) == 1


def test_the_entries_are_frozen():
    for vector in json.loads((Path(__file__).parents[2] / "vectors" / "conflicts.json").read_text()):
        assert [encode_entry(one).hex() for one in play(vector["story"])] == vector["entries"]
        assert hidden(read_entry(bytes.fromhex(one)) for one in vector["entries"]) == vector["hidden"]


def overtaken(story, *, versioned="", retained=""):
    """Return the contents of the versions that S3 does not list, if all but the `versioned` ones are replaceable."""

    def labelled(entry):
        if not isinstance(entry, VersionEntry):
            return entry
        content = chr(entry.digest[0])
        entry = replace(entry, retain_until=int(content in retained))
        return with_labels(entry, Labels(replaceable=content not in versioned))

    view = PathView.of("k", map(labelled, play(story)))
    return "".join(chr(one.digest[0]) for one in overtaken_versions(view, of_folder=False))


@pytest.mark.parametrize(
    ("story", "options", "expected"),
    [
        pytest.param("a=1 b=2 c=3", {}, "21", id="three at once"),
        pytest.param("a~1 b~2", {}, "1", id="earlier releases"),
        pytest.param("a=1 b=2 c<a c<b c!", {}, "1", id="acknowledged"),
        pytest.param("a=1 b=2 c=3", {"versioned": "3"}, "1", id="below a version with an id"),
        pytest.param("a=1 b=2", {"versioned": "1"}, "", id="beside a version with an id"),
        pytest.param("a=1 b=2", {"retained": "1"}, "", id="retained"),
        pytest.param("a=1 a=2", {}, "", id="kept by the same computer"),
        pytest.param("a=1 b<a b=2", {}, "", id="kept by another computer"),
        pytest.param("a=1 a-1 a=2 b<a b^1", {}, "", id="restored on another computer"),
        pytest.param("a=1 b<a b-1 b=2 a<b a^1", {}, "", id="restored by its writer"),
    ],
)
def test_only_replaceable_versions_that_were_written_concurrently_count_as_one(story, options, expected):
    assert overtaken(story, **options) == expected
