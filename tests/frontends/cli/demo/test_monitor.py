"""What the demo draws of its nodes."""

from __future__ import annotations

import pytest

from capsa.frontends.cli.demo.monitor import NodeRow, node_lines
from capsa.frontends.cli.drawing.cells import cells
from capsa.frontends.cli.drawing.style import Style, plain

NODES = {
    "Ann": NodeRow(stored=256_000_000, sending=259e6),
    "Ben": NodeRow(alive=False, stored=128_000_000),
    "Cleo": NodeRow(stored=128_000_000, receiving=85e6),
    "Eve": NodeRow(fetched=64_000_000, receiving=70e6),
}
AT_80 = """\
 Ann  ━━━━━━━━━━━━━━━━━━━━━━━━━━━    256 MB stored                 out 259 MB/s
 Ben was killed
 Cleo ━━━━━━━━━━━━━╸─────────────    128 MB stored  in 85.0 MB/s
 Eve  ━━━━━━━────────────────────  64.0 MB fetched  in 70.0 MB/s
"""
AT_40 = """\
 Ann  ━━━━━━━━━━━━━━━━    256 MB stored
 Ben was killed
 Cleo ━━━━━━━━────────    128 MB stored
 Eve  ━━━━────────────  64.0 MB fetched
"""


@pytest.mark.parametrize(("columns", "drawing"), [(80, AT_80), (40, AT_40)])
@pytest.mark.parametrize("colour", [True, False])
def test_each_node_has_a_line(columns: int, drawing: str, *, colour: bool) -> None:
    lines = node_lines(NODES, 256_000_000, columns - 1, Style(colour=colour))
    assert [plain(line) for line in lines] == drawing.splitlines()


@pytest.mark.parametrize("width", range(1, 40))
def test_no_line_is_ever_wider_than_there_is_room(width: int) -> None:
    assert max(cells(line) for line in node_lines(NODES, 0, width, Style())) <= width
