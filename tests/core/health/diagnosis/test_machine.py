"""The machine, judged by tables."""

from __future__ import annotations

import pytest

from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.machine import (
    EARLIEST_UNIX_SECONDS,
    LATEST_UNIX_SECONDS,
    DiskFacts,
    check_capacity,
    check_clock,
    check_disk,
    check_limits,
    check_node_version,
    check_versions,
)

OK, NOTE, WARNING, ERROR = Level

ROOMY = DiskFacts(free=500, total=1000)
NOW = EARLIEST_UNIX_SECONDS + 86400


@pytest.mark.parametrize(
    ("finding", "level", "says"),
    [
        (check_disk(ROOMY), OK, "50 %"),
        (check_disk(DiskFacts(0, 0)), OK, "0 %"),
        (check_disk(DiskFacts(500, 1000, read_only=True)), ERROR, "read-only"),
        (check_disk(DiskFacts(101, 1000)), OK, "89 %"),
        (check_disk(DiskFacts(100, 1000)), WARNING, "90 %"),
        (check_disk(DiskFacts(50, 1000)), ERROR, "95 %"),
        (check_disk(DiskFacts(24 * 10**9, 10**12)), OK, "% full"),
        (check_disk(DiskFacts(4 * 10**9, 10**12)), ERROR, "5.0 GB"),
        (check_disk(DiskFacts(500, 1000, inodes_free=1, inodes=100)), WARNING, "few more files"),
        (check_disk(DiskFacts(500, 1000, inodes_free=50, inodes=100)), OK, "50 %"),
        (check_disk(DiskFacts(500, 1000, file_system="nfs4")), WARNING, "nfs4"),
        (check_disk(DiskFacts(500, 1000, file_system="ext4")), OK, "50 %"),
        (check_capacity(capacity=None, used=0, disk=ROOMY), NOTE, "No space for others has been set"),
        (check_capacity(capacity=0, used=0, disk=ROOMY), NOTE, "nothing"),
        (check_capacity(capacity=500, used=0, disk=ROOMY), OK, "0 %"),
        (check_capacity(capacity=501, used=0, disk=ROOMY), WARNING, "offers more space"),
        (check_capacity(capacity=900, used=500, disk=ROOMY), OK, "55 %"),
        (check_capacity(capacity=100, used=96, disk=ROOMY), NOTE, "Nearly all"),
        (check_capacity(capacity=100, used=200, disk=ROOMY), NOTE, "Nearly all"),
        (check_clock(NOW), OK, "seems right"),
        (check_clock(0.0), ERROR, "wrong by years"),
        (check_clock(LATEST_UNIX_SECONDS), ERROR, "wrong by years"),
        (check_clock(float("nan")), ERROR, "wrong by years"),
        (check_clock(NOW, newest_file=NOW + 10), OK, "seems right"),
        (check_clock(NOW, newest_file=NOW + 3 * 3600), WARNING, "3 h in the future"),
        (check_clock(NOW, ahead=[0.5, -1.0, 2.0]), OK, "within 2 min"),
        (check_clock(NOW, ahead=[600.0, 610.0, 0.0]), WARNING, "10 min behind"),
        (check_clock(NOW, ahead=[-600.0]), WARNING, "10 min ahead of"),
        (check_clock(NOW, ahead=[7200.0, 7201.0]), ERROR, "2 h behind"),
        # One that lies decides nothing among three.
        (check_clock(NOW, ahead=[0.0, 1e300, 1.0]), OK, "within"),
        (check_limits(None), OK, "Enough"),
        (check_limits(1024), OK, "Enough"),
        (check_limits(256), WARNING, "256"),
        (check_node_version(node="1", command="1"), OK, "this version"),
        (check_node_version(node="1", command="2"), NOTE, "capsa 1"),
        (check_versions(capsa="1", python="2", sqlite="3"), OK, "capsa 1, Python 2, SQLite 3."),
    ],
)
def test_findings(finding: Finding, level: Level, says: str) -> None:
    assert finding.level is level
    assert says in finding.message
    assert finding.message.endswith(".")
    assert bool(finding.remedy) == (level is not OK)
