"""Random trees with random ignore files: `walk` finds the files that `git check-ignore` does not exclude."""

from __future__ import annotations

import os
import random
import re
import subprocess

import pytest

from capsa.client.scan.jobs import Job
from capsa.client.scan.walk import walk
from capsa.core.files.filenames import unescape_path

pytestmark = pytest.mark.full

TREES = 150
LETTERS = [*(bytes([byte]) for byte in b"aaabbB1 \t\r\n\x0b[]!#*?\\-^:\xe9"), "ß".encode()]
CLASSES = b"alnum alpha blank cntrl digit graph lower print punct space upper xdigit wrong".split()
UNSETTLED = re.compile(rb"^!?[^*?\[\\]*[^*?\[\\/]\*\*+(/|\\/| *\r?$)")
"""As in `a**/b`: gitignore(5) calls these stars ordinary ones, but some versions of git let them match slashes."""


def some(rng, choices, most):
    return b"".join(rng.choices(choices, k=rng.randint(1, most)))


def brackets(rng, letter):
    members = [
        letter,
        letter,
        b"-",
        b"]",
        b"/",
        b"\\",
        b"[:",
        b"a-z",
        b" -B",
        b"[:%b:]" % rng.choice(CLASSES),
        *LETTERS[:8],
    ]
    return b"[" + rng.choice([b"", b"", b"!", b"^"]) + some(rng, members, 3) + b"]"


def line_like(rng, path):
    """Return a pattern that is made from a path, so that it often nearly matches."""
    parts = []
    for name in path.split(b"/")[rng.choice([0, 0, -1]) :]:
        part = b""
        for letter in (bytes([byte]) for byte in name):
            others = [b"\\" + letter, b"?", b"*", b"**", b"*" + letter, brackets(rng, letter), brackets(rng, letter)]
            part += rng.choice([letter] * 6 + others)
        parts += rng.choice([[part]] * 5 + [[b"**"], [b"***", part], [b"*"], [part, b"**"]])
    before = rng.choice([b""] * 8 + [b"!", b"!", b"/", b"/", b"!/", b"#", b" ", b"//"])
    after = rng.choice([b""] * 12 + [b"/", b"/", b" ", b"/ ", b"\\ ", b"\\", b"\t", b"\r", b"//"])
    return (before + rng.choice([b"/"] * 9 + [b"\\/", b"[!a]", b"[/]", b"?"]).join(parts) + after).replace(b"\n", b"?")


def plant(rng, folder, depth):
    """Make a tree with ignore files, and return the paths of its other files."""
    folder.mkdir()
    files = []
    for name in sorted({some(rng, LETTERS, 2) for _ in range(4)}):
        if depth and rng.random() < 0.4:
            files += [name + b"/" + below for below in plant(rng, folder / os.fsdecode(name), depth - 1)]
        else:
            (folder / os.fsdecode(name)).touch()
            files.append(name)
    lines = [line_like(rng, rng.choice(files).rsplit(b"/", rng.randrange(2))[0]) for _ in range(2)]
    end = rng.choice([b"\n", b"\r\n"])
    content = b"".join(line + end for line in lines if not UNSETTLED.match(line))
    # Names may have any bytes, but capsa reads only patterns in UTF-8.
    content = content.decode(errors="replace").replace("\ufffd", "?").encode()
    for name in (".gitignore", ".capsaignore"):
        (folder / name).write_bytes((b"\xef\xbb\xbf" if len(content) % 5 == 0 else b"") + content)
    return files


@pytest.mark.parametrize("seed", [1, 2])
def test_the_same_files_are_excluded_as_by_git(tmp_path, seed):
    rng, top = random.Random(seed), tmp_path / "top"
    alone = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "GIT_CONFIG_NOSYSTEM": "1"}
    subprocess.run(["git", "init", "-q", "--template=", top], env=alone, check=True)
    files = {b"%d/%b" % (tree, path) for tree in range(TREES) for path in plant(rng, top / str(tree), 2)}
    command = ["git", "check-ignore", "--no-index", "--stdin", "-z"]
    said = subprocess.run(command, input=b"\0".join(files), cwd=top, env=alone, capture_output=True, check=True)
    excluded = set(said.stdout.split(b"\0")) - {b""}
    found = {unescape_path(job.path) for job in walk(str(top), "") if isinstance(job, Job)}
    assert not sorted((files - found) ^ excluded)[:5]
    assert len(files) / 5 < len(excluded) < len(files) * 4 / 5
