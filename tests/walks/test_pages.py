"""The examples of the guides: none that no test runs, and no mark that nobody understands."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.walks.outputs import left_on_screen, matches
from tests.walks.pages import GUIDES, PAGES, ROOT, Line, blocks_of, examples_of, unmarked, walk

NOT_RUN = {
    ("README.md", "make run"): "these install capsa and run the tests; `test_makefile` and `test_demo` run the rest",
}
"""The examples that no test can run, by their page and their first words, and why."""


@pytest.mark.parametrize("page", GUIDES, ids=lambda page: page.name)
def test_every_example_of_a_guide_is_marked_or_listed_as_not_run(page: Path) -> None:
    listed = [first_words for name, first_words in NOT_RUN if name == page.name]
    blocks = unmarked(page.read_text("utf-8"))
    assert not [block for block in blocks if not block.startswith(tuple(listed))]
    assert len(blocks) == len(listed)


def test_every_shell_example_of_the_http_reference_is_marked() -> None:
    text = (ROOT / "docs" / "reference" / "http.md").read_text("utf-8")
    assert text.count("```sh\n") == text.count("-->\n```sh\n")


def test_a_test_takes_every_walk_and_fetches_every_example() -> None:
    sources = (path.read_text("utf-8") for path in (ROOT / "tests").rglob("*.py") if path != Path(__file__))
    code = "".join(source for source in sources if "tests.walks.pages" in source)
    pages = [text for page in PAGES if "<!-- " in (text := page.read_text("utf-8"))]
    calls = {f'walk("{block.walk}")' for page in pages for block in blocks_of(page)}
    calls |= {f'example("{name}")' for page in pages for name in examples_of(page)}
    assert not [call for call in calls if call not in code]


def test_blocks_are_found_in_any_language_and_however_they_are_indented() -> None:
    page = "Text.\n\n    ls\n\n1. A step:\n\n       pwd\n\n   ```toml\n   a = 1\n   ```\n\n"
    page += "   <!-- example: b -->\n   ```\n   b = 2\n   ```\n"
    assert unmarked(page) == ["ls\n", "pwd\n", "a = 1\n"]
    assert examples_of(page) == {"b": "b = 2\n"}


def test_a_console_block_has_commands_and_their_output() -> None:
    [block] = blocks_of("<!-- walk: one, on: ben -->\n```console\n$ ls \\\n  -a  # all\n.\n..\n$ true\n```\n")
    assert block.lines == [Line("ls -a", "all", ".\n..\n"), Line("true", "", "")]


@pytest.mark.parametrize(
    ("printed", "same"),
    [
        ("Snapshot abcdefghijkl of 2027-01-02 3:04: 2 files,\n900 B in 12 ms.\nMore.\nDone.", True),
        ("Snapshot q2xw5o6vh7ya of 2026-12-20 19:41: 2 files, 1.5 MB in 0.3 s. Done.", True),
        ("Snapshot q2xw5o6vh7ya of 2026-12-20 19:41: 3 files, 1.5 MB in 0.3 s. Done.", False),
        ("Backup q2xw5o6vh7ya of 2026-12-20 19:41: 2 files, 1.5 MB in 0.3 s. Done.", False),
        ("Snapshot q2xw5o6vh7ya of 2026-12-20 19:41: 2 files, 1.5 MB in 0.3 s. Done. Warning!", False),
    ],
)
def test_only_ids_sizes_and_times_may_differ_from_the_page(printed: str, same: bool) -> None:
    assert matches("Snapshot q2xw5o6vh7ya of 2026-12-20 19:41: 2 files, 1.5 MB in 0.3 s.\n…\nDone.\n", printed) == same


def test_an_erased_progress_bar_is_no_output() -> None:
    written = "One\r\n\r10 %\x1b[K\r\nof a file\x1b[J\r\x1b[1A\x1b[J\x1b[32mTwo\x1b[0m\r\n"
    assert left_on_screen(written) == "One\nTwo\n"


def test_marks_are_read() -> None:
    mark = "<!-- walk: one, on: ben, brings: b.txt from ann -->"
    page = f"{mark}\n```sh\ncapsa up     # his\n\ncapsa ls\n```\n```sh\nls\n```\n"
    [block] = blocks_of(page)
    assert (block.walk, block.on, block.brings, block.script) == ("one", "ben", ("b.txt", "ann"), None)
    assert block.lines == [Line("capsa up", "his"), Line("capsa ls", "")]
    assert unmarked(page) == ["ls\n"]


@pytest.mark.parametrize("mark", ["walk: one, on: ben, brought: b.txt", "walk: one", "a comment"])
def test_a_mark_that_nobody_understands_is_refused(mark: str) -> None:
    with pytest.raises(ValueError, match=mark):
        blocks_of(f"<!-- {mark} -->\n```sh\ncapsa up\n```\n")


def test_a_walk_that_is_not_there_is_an_error() -> None:
    with pytest.raises(AssertionError, match="no walk"):
        walk("seven machines")
