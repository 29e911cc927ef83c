"""Command lines that users of restic type either work, or say what to write instead."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.frontends.cli.commands.backing import ann

__all__ = ["ann"]
pytestmark = pytest.mark.full


@pytest.mark.parametrize(
    ("command", "said"),
    [
        ("backup docs --exclude-caches", "excluded unless you give --caches"),
        ("backup docs -x", "--one-file-system"),
        ("forget docs --keep-last 1", "--prefix"),
        ("backup docs --time 2020-01-01 --keep-last 1", "'capsa forget --prefix FOLDER'"),
        ("backup docs --exclude-file - --daily 03:00", "A schedule reads it again"),
    ],
)
def test_a_refusal_says_how_to_go_on(ann, command, said):
    assert said in ann.text(*command.split(), code=2)


def test_a_dash_reads_the_exclude_file_from_stdin(ann):
    command = [sys.executable, "-m", "capsa", "--home", ann.home, "backup", "docs", "--exclude-file", "-"]
    subprocess.run(command, input=b"sub\n", check=True)
    assert ann.keys() == {"docs/a", "docs/b"}
