"""The keys of files: check path-like names, and normalise them (docs/specifications/format.md).

Keys are normalised when they are written, but read as they are: another Python's Unicode tables may normalise
differently.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator
from itertools import islice, product
from typing import Final, TypeAlias

from capsa.advice import at_terminal
from capsa.core.files.filenames import has_spelling, is_spelling, read_shown, spell_exactly, spell_typed, unspell
from capsa.errors import NotFoundError, UsageError

PATH_SIZE_MAX: Final = 1024
"""Bytes of a key in UTF-8."""
SEPARATOR: Final = "/"

Spellings: TypeAlias = tuple[str, ...]
"""Forms of one text, at least one, in the order in which they are looked up."""
CONTROLS: Final = re.compile("[\x00-\x1f\x7f-\x9f]")
"""Control characters: Unicode's category Cc, which never changes."""

_FROM_HERE: Final = re.compile(r"\A(?:\.?/|\.\Z)")
"""The beginning of a path whose rest is a key."""
_CHARACTERS_MAX: Final = 4 * PATH_SIZE_MAX
"""Longer texts are refused at once: a normal form is at most four times shorter than its source."""

_TWINS_MAX: Final = 15
"""Keys that are looked up to find a name to the byte: enough for four names with two forms each."""


def check_path(text: str) -> str:
    """Return the key in Unicode's normal form C, or raise `UsageError`.

    A key is UTF-8, its parts are separated by `/`, none is empty, `.` or `..`, none has a control character (category
    Cc), and the whole has at most `PATH_SIZE_MAX` bytes.
    """
    if len(text) > _CHARACTERS_MAX:
        raise _too_long()
    plain = text.isascii() and text.isprintable()  # as nearly all are: no need to look at each character
    key = text if plain else _normal(text)
    if len(key) > PATH_SIZE_MAX:
        raise _too_long()
    if _leads_elsewhere(key):
        raise UsageError(
            f"The path {key!r} has an empty part, or one that is `.` or `..`.",
            "Write paths like photos/2024/sea.jpg, without a slash at either end.",
        )
    return key


def check_new_path(text: str) -> str:
    """Return `check_path` of a path to be written; `UsageError`, too, where reserved characters spell no name."""
    key = check_path(text)
    if has_spelling(key) and not all(is_spelling(part) for part in key.split(SEPARATOR) if has_spelling(part)):
        raise UsageError(
            f"The path {key!a} has characters from U+10FE00 to U+10FEFF, reserved for names that are not text.",
            "Use another name.",
        )
    return key


def typed_new_path(path: str, *, folder: bool) -> str:
    """Return `check_new_path` of what a user typed, maybe as a path; a `folder` may have a slash behind it."""
    key = as_stored_path(path)
    if key.endswith(SEPARATOR) and not folder:
        raise UsageError(f"{path} names a folder, but a file is to be stored.", f"Write {path}NAME.")
    return check_new_path((key.removesuffix(SEPARATOR) if folder else key) or path)


def is_sound(key: str) -> bool:
    """Whether a stored key can be shown and looked up: `check_path` without a judgement on its normal form."""
    if key.isascii() and key.isprintable():
        return len(key) <= PATH_SIZE_MAX and not _leads_elsewhere(key)
    return len(key.encode()) <= PATH_SIZE_MAX and not CONTROLS.search(key) and not _leads_elsewhere(key)


def _leads_elsewhere(key: str) -> bool:
    framed = f"/{key}/"
    return "//" in framed or "/./" in framed or "/../" in framed


def _normal(text: str) -> str:
    """Return the key in normal form; `UsageError` if it is not Unicode, too long, or has control characters."""
    key = unicodedata.normalize("NFC", text)
    try:
        size_bytes = len(key.encode())
    except UnicodeEncodeError:
        raise UsageError("This path is not valid Unicode.", "Rename it to a name that is UTF-8.") from None
    if size_bytes > PATH_SIZE_MAX:
        raise _too_long()
    if CONTROLS.search(key):
        raise UsageError("This path has a control character in it.", "Leave out line breaks, tabs and the like.")
    return key


def as_stored_path(path: str) -> str:
    """Return the key that a path stands for: `./photos/x` and `/photos/x` are `photos/x`, `.` and `/` are empty.

    The rest is left for `check_path` to refuse: in `photos//x`, a script's variable may have been empty.
    """
    return _FROM_HERE.sub("", path, count=1)


def check_prefix(text: str) -> str:
    """Return the beginning of keys in normal form: empty, a key, or a key and a `/`; else `UsageError`."""
    stem = text.removesuffix(SEPARATOR)
    return check_path(stem) + text[len(stem) :] if text else ""


def spellings(text: str) -> Spellings:
    """Return the forms under which a key that a user typed, maybe as a path, may be stored; `UsageError`.

    First come those of names that are not in normal form and lie beside one that is: what a shell filled in is meant
    to the byte. The normal one, which is what is written otherwise, is next. What an older Python stored may have
    another. Last comes what the text says if it is a key as it was shown, with bytes as in `\\xff`.
    """
    key = as_stored_path(text)
    if key.endswith(SEPARATOR):
        raise UsageError(f"{text} names a folder, not a file.", "Leave out the slash at the end.")
    return _forms(key or text, check_path)


def prefix_spellings(text: str) -> Spellings:
    """Return the same for the beginning of keys; `UsageError` as `check_prefix`."""
    return _forms(as_stored_path(text), check_prefix)


def usual(forms: Spellings) -> str:
    """Return the form to be shown, and written: the normal one."""
    return min(forms, key=has_spelling)


def _forms(text: str, check: Callable[[str], str]) -> Spellings:
    typed = spell_typed(text)
    normal = check(typed)
    forms = [*_twins(typed), normal]
    if is_sound(typed.removesuffix(SEPARATOR)):
        forms.append(typed)
    if (shown := read_shown(typed)) != typed and is_sound(shown.removesuffix(SEPARATOR)):
        forms.append(check(shown))
    return tuple(dict.fromkeys(forms))


def _twins(text: str) -> list[str]:
    """Return the keys under which names of another form than the normal one are kept apart from those that have it."""
    if text.isascii():
        return []
    ways = []
    for part in text.split(SEPARATOR):
        normal = unicodedata.normalize("NFC", part)
        ways.append((part,) if part == normal else (normal, spell_exactly(unspell(part))))
    keys = [SEPARATOR.join(way) for way in islice(product(*ways), 1, 1 + _TWINS_MAX)]
    return [key for key in reversed(keys) if is_sound(key.removesuffix(SEPARATOR))]


def last_part(key: str) -> str:
    """Return the name of the file itself: what follows the last `/`."""
    return key.rpartition(SEPARATOR)[2]


def folders_of(key: str) -> Iterator[str]:
    """Yield the folders that a key lies in, outermost first: `a` and `a/b` for `a/b/c`."""
    end = key.find(SEPARATOR)
    while end >= 0:
        yield key[:end]
        end = key.find(SEPARATOR, end + 1)


def is_under(key: str, folder: str) -> bool:
    """Whether a key is that of a folder, or of anything below it."""
    return f"{key}{SEPARATOR}".startswith(f"{folder}{SEPARATOR}")


def overlap(one: str, other: str) -> bool:
    """Whether either of two keys `is_under` the other."""
    return is_under(one, other) or is_under(other, one)


def _too_long() -> UsageError:
    return UsageError(f"This path is longer than {PATH_SIZE_MAX} bytes.", "Use shorter folder or file names.")


class NotStoredError(NotFoundError):
    """The owner's catalog has nothing under a path."""


def nothing_under(key: str) -> NotFoundError:
    """Return the error for a key or folder that has no files; the key may be the path of what a member publishes."""
    if key.startswith("@"):
        return NotFoundError(f"Nothing is stored under {key}.", at_terminal("`capsa ls @` lists what members publish."))
    return NotStoredError(
        f"Nothing is stored under {key}." if key else "Nothing is stored.", at_terminal("`capsa ls` lists all files.")
    )
