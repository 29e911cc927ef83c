"""Parse lines of gitignore(5) with git's meaning: patterns and paths are bytes, and matching takes polynomial time."""

from __future__ import annotations

import re
import string
from collections.abc import Iterator
from typing import Final

from msgspec import Struct

IGNORE_FILE: Final = ".capsaignore"
"""The name of the file with a folder's own patterns."""
_WILD: Final = re.compile(rb"[*?\[\\]")
_TOKEN: Final = re.compile(rb"\*+|\\.?|[^*?\[\\/]+|.", re.DOTALL)
_CLASS: Final = re.compile(rb"\[:([a-z]*):\]")
_MEMBER: Final = re.compile(rb"\\?(.)", re.DOTALL)
_VISIBLE: Final = bytes(range(0x21, 0x7F))
_CLASSES: Final = {
    b"alnum": (string.ascii_letters + string.digits).encode(),
    b"alpha": string.ascii_letters.encode(),
    b"blank": b" \t",
    b"cntrl": bytes([*range(0x20), 0x7F]),
    b"digit": string.digits.encode(),
    b"graph": _VISIBLE,
    b"lower": string.ascii_lowercase.encode(),
    b"print": b" " + _VISIBLE,
    b"punct": string.punctuation.encode(),
    # Unlike POSIX, git does not count the form feed and the vertical tab as spaces.
    b"space": b" \t\n\r",
    b"upper": string.ascii_uppercase.encode(),
    b"xdigit": string.hexdigits.encode(),
}
_ANY_FOLDERS: Final = rb"(?:[^/]++/)*?"


class MalformedPatternError(ValueError):
    """A pattern that no path can match, such as `foo[`. Git skips these without a word."""


class IgnorePattern(Struct, frozen=True):
    """One parsed line of an ignore file in the format of gitignore(5)."""

    target: bytes | re.Pattern[bytes]
    """The literal path, or the regular expression that must match the whole path."""
    excludes: bool
    only_folders: bool
    by_name: bool
    """Whether only a path's last component is compared, because the line has no slash except a final one."""


def parse_line(line: bytes) -> IgnorePattern | None:
    """Parse one gitignore line without its line ending; None for a blank or comment. Raises `MalformedPatternError`."""
    text = line.rstrip(b" ")
    if text != line and (len(text) - len(text.rstrip(b"\\"))) % 2:
        text += b" "
    if not text or text.startswith(b"#"):
        return None
    bare = text.removeprefix(b"!").removesuffix(b"/")
    path = bare.removeprefix(b"/")
    if not path.strip(b"/"):
        raise MalformedPatternError
    target = re.compile(_of_path(path)) if _WILD.search(path) else path
    return IgnorePattern(target, not text.startswith(b"!"), text.endswith(b"/"), b"/" not in bare)


def _of_path(pattern: bytes) -> bytes:
    """Translate a gitignore pattern to a regular expression. Parts between two `**` never backtrack."""
    runs: list[list[bytes]] = [[]]
    for pieces, slash in _parts(pattern):
        if pieces is not None:
            runs[-1].append(_of_part(pieces))
            continue
        runs.append([])
        # Only `**/` may match nothing. Any other `**` needs at least one path component.
        if slash != b"/":
            runs[-1].append(b"[^/]++")
    first, *rest = (b"/".join(run) if run else None for run in runs)
    if not rest:
        return first or b""
    middle = b"".join(b"(?>%b%b/)" % (_ANY_FOLDERS, run) for run in rest[:-1] if run is not None)
    return (b"" if first is None else first + b"/") + middle + _ANY_FOLDERS + (rest[-1] or b"")


def _of_part(pieces: list[bytes]) -> bytes:
    """Build the regular expression for one path component from the expressions between its `*` wildcards."""
    first, *rest = pieces
    if not rest:
        return first
    return first + b"".join(b"(?>[^/]*?%b)" % piece for piece in rest[:-1]) + b"[^/]*" + rest[-1]


def _parts(pattern: bytes) -> Iterator[tuple[list[bytes] | None, bytes]]:
    """Split a gitignore pattern into its path components, and translate each into regular expressions.

    Yields a pair for each component: the expressions between its `*` wildcards (None for `**`), and the slash that ends
    it (empty for the last component).
    """
    pieces, start, at = [bytearray()], 0, 0
    while True:
        found = _TOKEN.match(pattern, at)
        token = found[0] if found else b""
        if token in {b"", b"/", b"\\/"}:
            is_any = at - start > 1 and not pattern[start:at].strip(b"*")
            yield None if is_any else list(map(bytes, pieces)), token
            if not token:
                return
            pieces, start = [bytearray()], at + len(token)
        elif token == b"[":
            members, at = _brackets(pattern, at + 1)
            pieces[-1] += _one_of(members - {ord("/")})
        elif token == b"\\":
            raise MalformedPatternError
        elif token.startswith(b"*"):
            pieces.append(bytearray())
        else:
            pieces[-1] += b"[^/]" if token == b"?" else re.escape(token.removeprefix(b"\\"))
        at += len(token)


def _brackets(pattern: bytes, at: int) -> tuple[set[int], int]:
    """Parse a bracket expression whose content starts at an index. Return its set of bytes, and the index of `]`."""
    is_inverted = pattern.startswith((b"!", b"^"), at)
    at = first = at + is_inverted
    members: set[int] = set()
    low: int | None = None
    while at == first or not pattern.startswith(b"]", at):
        if _is_class(pattern, at):
            named = _CLASS.match(pattern, at)
            if named is None or named[1] not in _CLASSES:
                raise MalformedPatternError
            members.update(_CLASSES[named[1]])
            low, at = None, named.end()
        elif low is not None and pattern.startswith(b"-", at) and not pattern.startswith(b"-]", at):
            high, at = _member(pattern, at + 1)
            members.update(range(low, high + 1))
            low = None
        else:
            low, at = _member(pattern, at)
            members.add(low)
    return (set(range(256)) - members if is_inverted else members), at


def _is_class(pattern: bytes, at: int) -> bool:
    """Whether a POSIX character class such as `[:alpha:]` starts at the given index."""
    return pattern.startswith(b"[:", at) and (end := pattern.find(b"]", at)) > at + 2 and pattern[end - 1] == ord(":")


def _member(pattern: bytes, at: int) -> tuple[int, int]:
    found = _MEMBER.match(pattern, at)
    if found is None:
        raise MalformedPatternError
    return found[1][0], found.end()


def _one_of(members: set[int]) -> bytes:
    """Return a regular expression that matches any one of the given bytes."""
    lows = sorted(byte for byte in members if byte - 1 not in members)
    highs = sorted(byte for byte in members if byte + 1 not in members)
    return (
        b"[%b]" % b"".join(rb"\x%02x-\x%02x" % ends for ends in zip(lows, highs, strict=True)) if members else b"(?!)"
    )
