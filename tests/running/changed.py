"""`make test-changed`: run the test files that are close to the code that has changed since a commit.

Nearly every test reaches nearly every module through the node or the command line, so real coverage would select most
of the suite. Instead, a test file is selected if it uses a changed module, or a module that imports a changed one, up
to a depth. A test uses what it or its helpers import, the commands that they name, and the package that it mirrors.
"""

from __future__ import annotations

import argparse
import ast
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

COMMANDS = "capsa.frontends.cli.commands"
ENTRY_POINTS = {"capsa", "capsa.frontends.cli"}
"""These lead to all modules, and so say nothing about what a test is for."""
OTHER_FOLDERS = {"examples": "tests/examples", "docs": "tests", "src/capsa/frontends/http/page": "tests/browser"}
"""The folders of the tests for files that no test imports."""


def module_of(path: Path) -> str:
    """Return the name of the module at a path in the repository."""
    return ".".join(path.with_suffix("").parts).removeprefix("src.").removesuffix(".__init__")


def names_used_by(root: Path, path: Path) -> Iterator[str]:
    """Yield the names of the modules that a file may use."""
    is_in_tests = path.parts[0] == "tests"
    for node in ast.walk(ast.parse((root / path).read_bytes())):
        match node:
            case ast.Import(names):
                yield from (alias.name for alias in names)
            case ast.ImportFrom(str(module), names):
                yield from (module, *(f"{module}.{alias.name}" for alias in names))
            case ast.Call(args=arguments) if is_in_tests:
                words = (one.value for one in arguments[:2] if isinstance(one, ast.Constant))
                yield from (f"{COMMANDS}.{word.replace('-', '_')}" for word in words if isinstance(word, str))
            case ast.Constant(str(text)) if is_in_tests and text.endswith(".py"):  # the place of an injected bug
                yield module_of(Path("capsa", text))
    if path.name.startswith("test_"):
        yield from (module_of(folder / "conftest.py") for folder in path.parents)
        yield module_of(Path("capsa", *path.parts[1:-1], path.name.removeprefix("test_")))


def select_tests(root: Path, changed: Sequence[Path], depth: int) -> list[Path]:
    """Return the test files for some changed files. All paths are relative to the repository's `root`."""
    paths = [
        path.relative_to(root) for top in ("src", "benchmarks", "tests", "tools") for path in (root / top).rglob("*.py")
    ]
    users = defaultdict[str, set[str]](set)
    for path in paths:
        for name in names_used_by(root, path):
            users[name].add(module_of(path))
    affected = {module_of(path) for path in changed if path.suffix == ".py"}
    mirrors = {Path("tests", *name.split(".")[1:-1]) for name in affected if name.startswith("capsa.")}
    mirrors |= {Path(tests) for top, tests in OTHER_FOLDERS.items() for path in changed if path.is_relative_to(top)}
    for _ in range(depth):
        affected |= {user for name in affected for user in users[name]} - ENTRY_POINTS
    while more := {user for name in affected for user in users[name] if user.startswith("tests.")} - affected:
        affected |= more
    tests = (path for path in paths if path.parts[0] == "tests" and path.name.startswith("test_"))
    return sorted(path for path in tests if module_of(path) in affected or path.parent in mirrors)


def changed_since(commit: str) -> list[Path]:
    """Return the files that differ from a commit, including new ones. Exits if git does not know the commit."""
    paths = list[Path]()
    for words in (
        ["diff", "-z", "--name-only", "--no-renames", commit, "--"],
        ["ls-files", "-z", "--others", "--exclude-standard"],
    ):
        done = subprocess.run(["git", *words], stdout=subprocess.PIPE, text=True, check=False)
        if done.returncode:
            sys.exit(done.returncode)
        paths += map(Path, done.stdout.split("\0")[:-1])
    return paths


def main() -> int:
    """Return the exit code of pytest, which gets all further arguments."""
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--since", required=True, metavar="COMMIT")
    parser.add_argument("--depth", required=True, type=int)
    options, for_pytest = parser.parse_known_args()
    tests = select_tests(Path(), changed_since(options.since), options.depth)
    # pytest collects every file that is named, even in the folders for other systems.
    tests = [path for path in tests if path.parts[1] not in ("windows", "wine")]
    print(f"Test files for the changes since {options.since}: {len(tests)}", flush=True)
    return subprocess.call([sys.executable, "-m", "pytest", *for_pytest, *tests]) if tests else 0


if __name__ == "__main__":
    sys.exit(main())
