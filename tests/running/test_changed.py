"""Which test files `make test-changed` selects."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.running.changed import select_tests

FILES = {
    "src/capsa/core/sums.py": "",
    "src/capsa/api/totals.py": "def total():\n    from capsa.core import sums",
    "src/capsa/frontends/cli/commands/what_if.py": "from capsa.api.totals import total",
    "tests/core/test_beside.py": "",
    "tests/browser/test_page.py": "",
    "tests/stories/cast.py": "import capsa.api.totals",
    "tests/stories/conftest.py": "",
    "tests/stories/test_by_helper.py": "from tests.stories.cast import ann",
    "tests/stories/test_by_command.py": "run(home, 'what-if')",
    "tests/mutants/test_bugs.py": "Edit('api/totals.py')",
}


@pytest.mark.parametrize(
    ("changed", "depth", "expected"),
    [
        ("src/capsa/core/sums.py", 0, "beside"),
        ("src/capsa/core/sums.py", 1, "beside bugs by_helper"),
        ("src/capsa/core/sums.py", 2, "beside bugs by_command by_helper"),
        ("tests/stories/cast.py", 0, "by_helper"),
        ("tests/stories/conftest.py", 0, "by_command by_helper"),
        ("tests/core/test_beside.py", 2, "beside"),
        ("tests/core/test_deleted.py", 2, ""),
        ("src/capsa/frontends/http/page/list.js", 2, "page"),
        ("README.md", 2, ""),
    ],
)
def test_selection(tmp_path, changed, depth, expected):
    for name, source in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(source)
    selected = select_tests(tmp_path, [Path(changed)], depth)
    assert [path.stem.removeprefix("test_") for path in selected] == expected.split()
