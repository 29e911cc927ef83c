"""A home's files, judged by tables."""

from __future__ import annotations

import pytest

from capsa.core.health.diagnosis.findings import Finding, Level, worst
from capsa.core.health.diagnosis.home import (
    HomeFiles,
    Process,
    check_database,
    check_files,
    check_keys,
    check_permissions,
    check_process,
    check_settings,
)

OK, NOTE, WARNING, ERROR = Level

MANY = ["a", "b", "c", "d", "e"]


@pytest.mark.parametrize(
    ("finding", "level", "says"),
    [
        (check_files(HomeFiles("/h")), OK, "complete"),
        (check_files(HomeFiles("/h", missing=MANY)), ERROR, "missing from the data directory /h: a, b, c and 2 more"),
        (check_files(HomeFiles("/h", unreadable=["papers"])), ERROR, "cannot read papers"),
        (
            check_files(HomeFiles("/h", missing=["store"], unreadable=["papers"])),
            ERROR,
            "missing from the data directory /h: store",
        ),
        (check_permissions(HomeFiles("/h")), OK, "Only this user"),
        (check_permissions(HomeFiles("/h", open_to_others=["keys/device"])), WARNING, "keys/device"),
        (check_permissions(HomeFiles("/h", open_to_others=["keys"], keeps_permissions=False)), WARNING, "keys"),
        (check_permissions(HomeFiles("/h", foreign=["papers"])), WARNING, "papers"),
        (check_keys(problem="", remedy="", sealed=True), OK, "protected"),
        (check_keys(problem="", remedy="", sealed=False), NOTE, "no passphrase"),
        (check_keys(problem="It is damaged.", remedy="Mend it.", sealed=False), ERROR, "It is damaged."),
        (check_settings(problem="", remedy=""), OK, "is valid"),
        (check_settings(problem="It is odd.", remedy="Mend it."), ERROR, "It is odd."),
        (check_process(Process(held=True, answers=True, serving=True)), OK, "is running"),
        (check_process(Process(held=True, answers=True)), NOTE, "command"),
        (check_process(Process(held=False, answers=False)), NOTE, "is not running"),
        (check_process(Process(held=True, answers=False, holder="Process 7 has it.")), ERROR, "Process 7 has it."),
        (check_database("state.db", problem="", precious=True), OK, "state.db"),
        (check_database("state.db", problem="rot", precious=True), ERROR, "rot"),
        (check_database("store/index.db", problem="rot", precious=False), WARNING, "rebuilt"),
    ],
)
def test_findings(finding: Finding, level: Level, says: str) -> None:
    assert finding.level is level
    assert says in finding.message
    assert finding.message.endswith(".")
    assert bool(finding.remedy) == (level is not OK), "whatever is not well has a remedy"


def test_the_worst_level_counts() -> None:
    def found(*levels: Level) -> Level:
        return worst(Finding("x", level, "") for level in levels)

    assert found() is OK
    assert found(OK, NOTE) is NOTE
    assert found(ERROR, OK, WARNING) is ERROR
    assert found(NOTE, WARNING, NOTE) is WARNING


@pytest.mark.parametrize(("missing", "advice"), [(["store"], "capsa restart"), (["papers", "store"], "capsa recover")])
def test_a_lost_store_needs_no_new_home(missing, advice):
    assert advice in check_files(HomeFiles("/h", missing=missing)).remedy
