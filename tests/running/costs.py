"""`make test-costs`: list the folders, files and tests that took the most CPU time, by the journals of past runs."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.running.journal import Entry, read_journal

LISTED = 20
GROUPINGS = {
    "Folders": lambda test: test.partition("::")[0].rpartition("/")[0],
    "Files": lambda test: test.partition("::")[0],
    "Tests, with all their variants": lambda test: test.partition("[")[0],
}


def describe_costs(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the lines of the report."""
    yield f"{len(entries)} tests have passed, in {sum(entry.cpu_seconds for entry in entries):.0f} CPU seconds."
    for title, group_of in GROUPINGS.items():
        seconds = Counter[str]()
        for entry in entries:
            seconds[group_of(entry.test)] += entry.cpu_seconds
        yield f"\n{title}:"
        yield from (f"{cost:8.1f} s  {name}" for name, cost in seconds.most_common(LISTED))


if __name__ == "__main__":
    passed = {entry.test: entry for path in sys.argv[1:] for entry in read_journal(Path(path))}
    if not passed:
        sys.exit("No test is recorded yet. Run 'make test-all' first.")
    print("\n".join(describe_costs(list(passed.values()))))
