"""Type the README's example of a local cluster."""

from __future__ import annotations

import filecmp

from tests.frontends.cli.demo.leftovers import processes_in
from tests.walks.households import type_lines
from tests.walks.pages import example, walk
from tests.walks.walking import walking


def try_the_readme(here):
    """Type both cluster examples on a machine that has film.mkv. Each command's terminal is closed after it."""
    (here.folder / "program.py").write_text(example("local cluster in Python"))
    with walking({"here": here}) as walker:
        walker.set_up("here")
        try:
            walker.walk(walk("local cluster"))
            assert not (here.folder / "lab").exists() and not processes_in(here.folder / "lab")
        finally:
            walker.run("here", "capsa cluster remove --yes --dir ~/lab")
        assert filecmp.cmp(here.folder / "film.mkv", here.folder / "copy.mkv", shallow=False)
        assert type_lines(walker, "here", "python program.py") == "b'Salve!'\n"
    assert not (here.folder / ".local").exists()
