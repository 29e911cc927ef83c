"""What a home notes for itself, and can do without."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.backup.mass_changes import WATCH
from capsa.api.cluster.layout import parse_manifest
from capsa.api.drill.record import DRILLS
from capsa.core.drill import SEED_SIZE, Drill, DrillHistory, Miss, Outcome, pack_proven, unpack_proven
from capsa.core.encoding import decode, encode
from capsa.core.health.backups import check_drills
from capsa.core.health.mass_changes import ChangeTally, ChangeWatch
from capsa.core.lifecycle.acceptance import ExpiryJudge
from capsa.core.lifecycle.ages import Timeline
from capsa.core.members.features import bin_days_of, bin_feature
from capsa.node.copies.inheritance_search import SearchProgress
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target

NOW: Final = 1_800_000_000


def vectors_of(name: str) -> dict:
    return json.loads((Path(__file__).parents[2] / "vectors" / f"{name}.json").read_text())


def _history(data: bytes) -> None:
    """Whatever it says, it can be shown, and what the next try makes of it can be read again."""
    history = DRILLS.parse(data) or DrillHistory()
    check_drills(history)
    history.is_due(NOW)
    for outcome in Outcome:
        after = history.trying(NOW, bytes(SEED_SIZE)).after(Drill(outcome, missed=(Miss("a", outcome),)), {"a": 0}, NOW)
        assert DRILLS.parse(msgspec.json.encode(after)) == after


def _histories() -> list[bytes]:
    vectors = vectors_of("drills")
    texts = [vectors["history"], *(one["history"] for one in vectors["histories_must_fail"])]
    return [text.encode() for text in (*texts, '{"later":' + "[" * 5000)]


def _proven(data: bytes) -> None:
    seed = data[:SEED_SIZE]
    proven = unpack_proven(seed, data)
    assert unpack_proven(seed, pack_proven(seed, proven)) == proven
    assert not unpack_proven(bytes(byte ^ 1 for byte in seed), data)


def _progress(data: bytes) -> None:
    assert encode(decode(SearchProgress, data, size_max=1 << 20)) == data


def _progresses() -> list[bytes]:
    value = bytes.fromhex(vectors_of("inheritance")["inherited"])
    return [value, *odd_fields(value)]


def _watch(data: bytes) -> None:
    """Whatever it says, it can be shown, and what the next look makes of it can be read again."""
    watch = WATCH.parse(data) or ChangeWatch()
    watch.findings()
    after = ChangeTally(watch, ExpiryJudge(watch.rules, Timeline((), (), NOW))).result(5, NOW)
    assert WATCH.parse(msgspec.json.encode(after)) == after


def _days(data: bytes) -> None:
    name = data.decode(errors="replace")
    assert (days := bin_days_of([name])) is None or bin_feature(days) == name


def _manifest(data: bytes) -> None:
    """No name of a node leads out of the cluster's folder."""
    assert (manifest := parse_manifest(data)) is None or all(name.isalnum() for name in manifest.nodes)


TARGETS: Final = [
    Target("manifest of a cluster", _manifest, lambda: [b'{"format":1,"nodes":["1","ann"],"owns_folder":true}'], 500),
    Target("watch for mass changes", _watch, lambda: [vectors_of("way_back")["changes"].encode()], 1_000),
    Target("days of a bin", _days, lambda: [name.encode() for name in vectors_of("way_back")["features"]], 500),
    Target("history of drills", _history, _histories, 2_000),
    Target("what a drill has proven", _proven, lambda: [bytes.fromhex(vectors_of("drills")["proven"])], 500),
    Target("search for an inheritance", _progress, _progresses, 1_000),
]
