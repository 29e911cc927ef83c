"""Keys to complete, and a stand-in for the command that lists them."""

from __future__ import annotations

import sys
from pathlib import Path

EVIL = "evil $(touch pwned)`touch pwned`"
PATHS = (
    EVIL,
    'it\'s "quoted";touch pwned&|\\$HOME',
    "colon:and=equals sign",
    "photos/",
    "tilde ~ and *",
    "über/",
    "zebra",
    "exclaim!! it",
)
_STUB = """#!{python} -IS
import json, sys
words = sys.argv[1:]
asked = [word for word in words if word.startswith("--keys=")]
if asked:
    typed = asked[0].removeprefix("--keys=")
    print(*[key for key in {keys!r} if key.startswith(typed)], sep="\\n")
else:
    open({typed!r}, "w").write(json.dumps(words))
"""


def stub_source(typed: Path) -> str:
    """A program that knows `PATHS`, and notes in a file with what else it was run."""
    return _STUB.format(python=sys.executable, keys=PATHS, typed=str(typed))
