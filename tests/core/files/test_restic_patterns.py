from __future__ import annotations

import json
import os
import subprocess

import pytest

from capsa.core.files.gitignore import MalformedPatternError
from capsa.core.files.restic_patterns import ResticPatterns, expand_variables

FILES = ["a/b/c.go", "a/c.go", "x/a/b/\u00e9", "x/!", "x/ab", "x/[a]"]
CASES = {
    "*.go": ["a/b/c.go", "a/c.go"],
    "a/b": ["a/b/c.go", "x/a/b/\u00e9"],
    "TOP/a/b": ["a/b/c.go"],
    "/a/b": [],
    "top/x/a": ["x/a/b/\u00e9"],
    "ab/": ["x/ab"],
    "./x//../x/ab": ["x/ab"],
    "a/**/c.go": ["a/b/c.go", "a/c.go"],
    "x/ab/**": ["x/ab"],
    "x/ab/*": [],
    "x/a**b": ["x/ab"],
    "b/?": ["x/a/b/\u00e9"],
    "b/[\u00e0-\u00ff]": ["x/a/b/\u00e9"],
    "x/[!b]": ["x/!"],
    "x/[^!]": ["x/a/b/\u00e9"],
    "\\[a]": ["x/[a]"],
    "*.go\n!a/b": ["a/c.go"],
    "TOP/*\n!TOP/x\nab": ["a/b/c.go", "a/c.go", "x/ab"],
}


@pytest.mark.parametrize("lines", CASES, ids=ascii)
def test_patterns_exclude(lines):
    patterns = ResticPatterns(lines.replace("TOP", "/home/top").split("\n"))
    assert [name for name in FILES if patterns.exclude(f"/home/top/{name}")] == CASES[lines]


@pytest.mark.big
def test_restic_agrees(tmp_path):
    def restic(*words):
        environment = os.environ | {"RESTIC_PASSWORD": "dummy"}
        return subprocess.check_output(["restic", "--no-cache", "-r", tmp_path / "repo", *words], env=environment)

    top = tmp_path / "top"
    for name in FILES:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).touch()
    restic("init")
    for lines, excluded in CASES.items():
        (tmp_path / "list").write_text(lines.replace("TOP", str(top)))
        restic("backup", top, "--exclude-file", tmp_path / "list")
        stored = {json.loads(line).get("path") for line in restic("ls", "--json", "latest").splitlines()}
        assert [name for name in FILES if str(top / name) not in stored] == excluded, lines


@pytest.mark.parametrize("pattern", ["a[", "[]", "[^]", "[a-]", "a\\"])
def test_malformed_patterns_are_refused(pattern):
    with pytest.raises(MalformedPatternError):
        ResticPatterns([pattern])


def test_many_stars_do_not_backtrack():
    assert not ResticPatterns(["*a" * 40 + "b", "**/a/" * 40 + "b"]).exclude("/" + "a" * 250 + "/a" * 500)


def test_variables_are_expanded():
    assert expand_variables("$HOME/${HOME}x/$$HOME/$", str.lower) == "home/homex/$HOME/$"
