"""Answer a walk's prompts, find its recovery words, and compare the folders that it has restored."""

from __future__ import annotations

import filecmp
import re
import stat
from pathlib import Path

from tests.walks.walking import Walker

PHRASE = re.compile(r"(?:\b[a-z]{3,8}\b\s+){24}")


def answers(name: str) -> dict[str, str]:
    """What somebody types when asked for a passphrase, or to confirm the locations of their folders."""
    secret = f"{name} keeps every scroll"
    return {
        "New passphrase: ": secret,
        "New passphrase again: ": secret,
        "Passphrase of [^\n]*: ": secret,
        r"locations?\?[^\n]*\[Y/n\] ": "",
    }


def same_tree(one: Path, other: Path) -> bool:
    """Whether two folders have the same files, links, bytes, bits and times."""
    names = sorted(path.relative_to(one) for path in one.rglob("*"))
    if names != sorted(path.relative_to(other) for path in other.rglob("*")):
        return False
    return all(_same(one / name, other / name) for name in names)


def _same(one: Path, other: Path) -> bool:
    mine, theirs = one.lstat(), other.lstat()
    if mine.st_mode != theirs.st_mode:
        return False
    if stat.S_ISLNK(mine.st_mode):
        return one.readlink() == other.readlink()
    if stat.S_ISREG(mine.st_mode):
        return mine.st_mtime_ns == theirs.st_mtime_ns and filecmp.cmp(one, other, shallow=False)
    return True


def the_phrase(walker: Walker) -> str:
    """The 24 words that Ann wrote down."""
    [shown] = [typed.shown for on, line, typed in walker.typed if line.command.startswith("capsa init")]
    found = PHRASE.search(shown)
    assert found, shown
    return " ".join(found[0].split())
