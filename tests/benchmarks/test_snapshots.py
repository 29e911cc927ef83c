"""The benchmark of snapshots, with a small catalog: it goes through, and one more costs less than the first."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from benchmarks.snapshots.__main__ import measure


@pytest.mark.full
def test_snapshots_of_a_small_catalog_are_measured(tmp_path: Path) -> None:
    told: dict[str, dict[str, Any]] = {}
    measure(tmp_path, 3_000, lambda line: told.update({line["measured"]: line}))
    assert [told[step]["told"] for step in told] == [3_000, 3_000, 3_000, 10, 3_000, 1, 1]
