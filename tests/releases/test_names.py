"""Names that are no text, as capsa 0.1.0 finds them: keys and names like others."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from capsa.core.files.pages import name_on_page
from tests.releases.capsas import FIRST, released

VECTORS = json.loads((Path(__file__).parents[1] / "vectors" / "names.json").read_text("utf-8"))
READ = """
import json, sys
from capsa.core.names import check_key
from capsa.core.pages import check_name

for key, name in json.load(sys.stdin):
    assert check_key(key) == key, ascii(key)
    check_name(name)
"""


@pytest.mark.steady
def test_the_first_release_reads_what_is_spelled() -> None:
    parts = [vector[form] for vector in VECTORS["names"] for form in ("part", "exact")] + ["\U0010feff" * 255]
    keys = json.dumps([(part, name_on_page(part)) for part in parts])
    first = released(FIRST)
    subprocess.run(
        [sys.executable, "-c", READ], input=keys, env={**os.environ, **first.environment}, text=True, check=True
    )
