"""Parsing of a command's inputs: numbers, stored paths, and secrets from files or stdin."""

from __future__ import annotations

import os
import sys
from argparse import Namespace
from pathlib import Path
from typing import Final

from capsa.errors import NotFoundError, UsageError, from_os_error

STDIN: Final = "-"
TEXT_SIZE_MAX: Final = 1024 * 1024
"""The maximum size in bytes of an input file with a cap, a contact card, an invite or recovery words."""
_STDIN_OPTIONS: Final = (
    "paths what cap_file invite invite_file card kit key_file phrase_file passphrase_file new_passphrase_file"
)
"""The names of the options and arguments for which the value `-` means stdin."""
_STORED_PATH_OPTIONS: Final = ("what", "key", "keys", "prefix", "sources", "target", "exclude", "subjects")
"""The names of the options and arguments whose values are stored paths or patterns for stored paths."""
_TRANSLATED_PATH_OPTIONS: Final = ("what", "key", "keys", "prefix", "sources", "target")
"""The names of the options and arguments in which a local path is translated to its stored path."""
_COMMANDS_WITH_NEW_PATHS: Final = ("put", "backup")
"""Commands that create stored paths, so that their arguments are not translated from local paths."""
_STDIN_WITHOUT: Final = (("invite", "invite_file", "kit"), ("card", "kit", "source"))
"""Groups of alternative options. A command reads stdin if none of a group's options is given."""


def check_stdin(options: Namespace) -> None:
    """Raise `UsageError` if these options of one command would read two things from stdin."""
    given = vars(options)
    readers = sum(STDIN in _as_list(given.get(name)) for name in _STDIN_OPTIONS.split())
    readers += sum(all(given.get(name, STDIN) is None for name in names) for names in _STDIN_WITHOUT)
    if readers > 1:
        raise UsageError("Two inputs cannot both come from stdin.", "Give one of them in a file.")


def read_stored_paths_as_utf8(options: Namespace) -> None:
    """Decode the stored paths and patterns in the options as UTF-8, even if the locale has another encoding.

    The shell takes file names from the disk, where they are usually UTF-8. Invalid bytes are escaped as in a UTF-8
    locale (PEP 383).
    """
    if sys.getfilesystemencoding() != "utf-8":
        for name in _STORED_PATH_OPTIONS:
            value = getattr(options, name, None)
            if isinstance(value, list):
                setattr(options, name, [_as_utf8(text) for text in value])
            elif isinstance(value, str):
                setattr(options, name, _as_utf8(value))


def read_local_paths_as_stored(options: Namespace) -> None:
    """Replace local paths in the options with the stored paths under which those files or folders are backed up."""
    for name in _TRANSLATED_PATH_OPTIONS:
        value = getattr(options, name, None) if options.command not in _COMMANDS_WITH_NEW_PATHS else None
        typed = value if isinstance(value, list) else [value]
        if any(isinstance(text, str) and _is_path(text) for text in typed):
            # Imported lazily, because most commands are given no local path.
            from capsa.api.home.places import stored_path_at
            from capsa.frontends.cli.homes import home_root

            stored_paths = [stored_path_at(home_root(options), str(text)) for text in typed]
            setattr(options, name, stored_paths if isinstance(value, list) else stored_paths[0])


def _is_path(text: str) -> bool:
    return text.replace(os.sep, "/").startswith(("/", "../", "~/")) or Path(text).is_absolute()


def _as_utf8(text: str) -> str:
    return os.fsencode(text).decode("utf-8", "surrogateescape")


def whole_number(text: str, what: str) -> int:
    """Parse an option's value as a non-negative integer of at most nine digits, or raise `UsageError`.

    `what` is the option's name, for the error message.
    """
    if not (text.isascii() and text.isdecimal() and len(text) <= 9):
        raise UsageError(f"{what} takes a whole number, not {text!r}.", "Write it in digits.")
    return int(text)


def read_pasted(given: str, what: str) -> str:
    """Return the text of a card, invite or cap that was given literally, as a file's path, or as `-` for stdin.

    Raises `NotFoundError` if the argument is none of these. The message names the expected input, `what`, and does not
    repeat the argument, which may be a secret. Reading raises the errors of `read_text`.
    """
    # Imported lazily, because this module is loaded with every command.
    from capsa.core.text.armour import SCHEMES, has_scheme

    if any(has_scheme(scheme, given) for scheme in SCHEMES):
        return given
    if given == STDIN or os.path.exists(given):
        return read_text(given)
    raise NotFoundError(f"This is neither {what} nor an existing file.", "Check the path, or copy the whole text.")


def read_text(source: str) -> str:
    """Read a small text file with a cap, recovery words or the like; `-` means stdin.

    Raises `UsageError` if the input is empty, cannot be decoded or is longer than `TEXT_SIZE_MAX`, and errors such as
    `NotFoundError` if it cannot be read.
    """
    from capsa.core.text.charsets import decode_text

    where = "The input on stdin" if source == STDIN else source
    try:
        if source == STDIN:
            if sys.stdin is None:
                raise UsageError("Stdin is closed.", "Name a file, or use a pipe.")
            data = sys.stdin.buffer.read(TEXT_SIZE_MAX + 1)
        else:
            with Path(source).open("rb") as file:
                data = file.read(TEXT_SIZE_MAX + 1)
    except IsADirectoryError:
        raise UsageError(f"{source} is a folder, not a file.", "Name the file itself.") from None
    except OSError as error:
        raise from_os_error(error, f"{where} cannot be read", "Check the path.") from None
    if len(data) > TEXT_SIZE_MAX:
        raise UsageError(f"{where} is too long.", "Check that it is the right file: at most 1 MiB is allowed.")
    text = decode_text(data, where)
    if not text.strip():
        raise UsageError(f"{where} is empty.", "Check the output of the command that should have written it.")
    return text


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]
