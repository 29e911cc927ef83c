"""The output of commands: JSON or text on stdout, and errors and notes on stderr."""

from __future__ import annotations

import io
import json
import os
import re
import sys
import unicodedata
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, TextIO, TypeAlias

import msgspec
from msgspec import Struct

from capsa.core.files.filenames import show_escaped_byte
from capsa.errors import CapsaError, without_secrets
from capsa.platform import terminal
from capsa.platform.pipes import is_reader_gone

Json: TypeAlias = Mapping[str, object]

_RED: Final = "\x1b[31m"
_PLAIN: Final = "\x1b[0m"
_BIDI_CONTROLS: Final = {"LRE", "RLE", "LRO", "RLO", "PDF", "LRI", "RLI", "FSI", "PDI"}
"""The classes of Unicode's bidirectional control characters, which could make `gpj.exe` look like `exe.jpg`."""
_MAYBE_RECOVERY_WORDS: Final = re.compile(r"(?:[a-z]{3,8}[\W\d_]+){7}[a-z]{3,8}", re.IGNORECASE)
"""Matches eight short words in a row: a cheap test for recovery words that avoids loading the word list."""
_RAISING_ERROR_HANDLERS: Final = ("strict", "surrogateescape")
"""The codec error handlers that raise an error for a character which the encoding lacks."""


class OutputClosedError(Exception):
    """The reader of our stdout has ended, as `head` does."""


class Screen:
    """Prints a command's output to stdout and stderr, according to `--json` and `--quiet`.

    With `--json`, stdout contains only JSON. With `--quiet`, only results, warnings and errors are printed.
    """

    def __init__(self, *, json: bool = False, quiet: bool = False) -> None:
        self.json = json
        self.quiet = quiet
        self.home = ""
        """The data directory that suggested commands must name; empty if they use the right one by default."""
        self.is_buffered = False
        """Whether stdout is buffered instead of being flushed after each line; see `line_buffer`."""
        self.erase_progress: Callable[[], None] | None = None
        """A callback that erases the progress display before a line is printed to the terminal."""

    def document(self, value: Json | Struct) -> None:
        """Print one JSON document on a line of its own, at once; nothing without `--json`.

        A result of `capsa.api`, also within a document, is printed with all its fields, in their order.
        """
        if self.json:
            if isinstance(value, Struct):
                value = msgspec.structs.asdict(value)
            if "error" in value:
                value = {name: conceal(each) if isinstance(each, str) else each for name, each in value.items()}
            self._print(_encoded(value))

    def result(self, text: str) -> None:
        """Print a line of the command's result on stdout, even with `--quiet`, but not with `--json`."""
        if not self.json:
            self._print(printable(text))

    def report(self, text: str) -> None:
        """Print a result that may suggest commands. Lists of file names are printed with `result`, unchanged."""
        self.result(self.runnable(text))

    def runnable(self, text: str) -> str:
        """Return a text in which the suggested commands act on the same data directory as this command."""
        if not self.home:
            return text
        # Imported lazily, because most commands are run without --home.
        from capsa.frontends.cli.suggestions import with_home

        return with_home(text, self.home)

    def drawn(self, line: str) -> None:
        """Print a result line without escaping it, so that it can contain colours; nothing with `--json`.

        The caller must already have escaped any untrusted text.
        """
        if not self.json:
            self._print(line)

    def say(self, text: str) -> None:
        """Print an informational line on stdout, unless `--json` or `--quiet` is given."""
        if not self.quiet:
            self.report(text)

    def flush(self) -> None:
        """Flush stdout; raise `OutputClosedError` if its reader has closed the pipe."""
        try:
            sys.stdout.flush()
        except OSError as error:
            raise (OutputClosedError if is_reader_gone(error) else error) from None

    def note(self, text: str) -> None:
        """Print a remark on stderr; nothing with `--quiet`."""
        if not self.quiet:
            self._remark(printable(self.runnable(conceal(text))))

    def warn(self, text: str) -> None:
        """Print a line on stderr, even with `--quiet`: the result is not what the user is likely to expect."""
        self._remark(safe_line(self.runnable(conceal(text))))

    def complain(self, error: CapsaError, about: str = "") -> None:
        """Print what went wrong and what to do, on one line of stderr."""
        self._remark(f"{_label()}{safe_line(self.runnable(sentence(error, about)))}")

    def fail(self, error: CapsaError) -> None:
        """Print the error that ended a command on stderr, and with `--json` also as the last document."""
        self.complain(error)
        self.document({"error": describe(error)})

    def _print(self, line: str) -> None:
        if self.erase_progress is not None and is_terminal(sys.stdout):
            self.erase_progress()
        _write_line(line, flush=not self.is_buffered)

    def _remark(self, line: str) -> None:
        if self.erase_progress is not None:
            self.erase_progress()
        remark(line)


def describe(error: CapsaError) -> Json:
    """Return an error as `--json` shows it, without the secrets that were typed."""
    message, hint = conceal(error.message), conceal(error.hint)
    return {"kind": error.kind, "message": message, "hint": hint, "retryable": error.retryable}


def sentence(error: CapsaError, about: str = "") -> str:
    """Format an error's message and hint for the user, with secrets redacted. `about` is an optional prefix."""
    return conceal(" ".join(part for part in (about, error.message, error.hint) if part))


def about(stored_path: str, error: CapsaError) -> str:
    """Return the prefix "PATH:" for the error of a file, or an empty string if the message already names the path."""
    return "" if safe_line(stored_path) in safe_line(error.message) else f"{stored_path}:"


def printable(text: str) -> str:
    """Escape control characters, bidirectional overrides and undecodable bytes for the terminal. Line breaks stay."""
    # This fast path is safe, because `isprintable` is false for every character that needs escaping.
    if text.isprintable():
        return text
    return "".join(character if _is_safe(character) else _escaped(character) for character in text)


def one_line(text: str) -> str:
    """Escape line breaks, which a file's name may have."""
    return text.replace("\n", "\\x0a")


def safe_line(text: str) -> str:
    """Escape control characters and line breaks, so that untrusted text can be printed within one line."""
    return one_line(printable(text))


def show_name(name: str, identifier: str) -> str:
    """Return what a member or a node is called on the screen: its name, else the beginning of its id."""
    return safe_line(name) or identifier[:12]


def and_more(number: int) -> str:
    """Return the suffix " and N more" for a shortened list, or an empty string if the number is not positive."""
    return f" and {number:,} more" if number > 0 else ""


def is_terminal(stream: TextIO | None) -> bool:
    """Whether this stream is a terminal."""
    return terminal.is_terminal(stream)


def wants_colour(stream: TextIO | None) -> bool:
    """Whether this stream is watched at a terminal with colours, and they were not switched off (https://no-color.org)."""
    if stream is None or not is_terminal(stream) or os.environ.get("NO_COLOR"):
        return False
    return terminal.terminal_type(stream) != "dumb"


def _is_safe(character: str) -> bool:
    if character == "\n":
        return True
    if show_escaped_byte(character) is not None:
        return False
    return (
        unicodedata.category(character) not in {"Cc", "Cs"}
        and unicodedata.bidirectional(character) not in _BIDI_CONTROLS
    )


def _escaped(character: str) -> str:
    if (spelt := show_escaped_byte(character)) is not None:
        return spelt
    number = ord(character)
    # These surrogates stand for the bytes of a file name that is not valid UTF-8 (PEP 383).
    if 0xDC80 <= number <= 0xDCFF:
        number -= 0xDC00
    return f"\\x{number:02x}" if number <= 0xFF else f"\\u{number:04x}"


def _label() -> str:
    return f"{_RED}capsa:{_PLAIN} " if wants_colour(sys.stderr) else "capsa: "


def remark(line: str) -> None:
    """Print a line on stderr. If that fails, as after a terminal was closed, the work goes on."""
    try:
        print(line, file=sys.stderr, flush=True)
    except OSError:
        terminal.discard_output(sys.stderr)


def _encoded(value: Json) -> str:
    """Encode as `json.dumps` does, but with msgspec where the result is the same: it takes a quarter of the time."""
    with suppress(UnicodeEncodeError):  # msgspec rejects a file name that is not valid UTF-8.
        encoded = msgspec.json.format(msgspec.json.encode(value), indent=0)
        if encoded.isascii():
            return encoded.decode("ascii")
    return json.dumps(value, default=msgspec.to_builtins)


def _write_line(line: str, *, flush: bool) -> None:
    try:
        print(line, flush=flush)
    except OSError as error:
        raise (OutputClosedError if is_reader_gone(error) else error) from None


def conceal(text: str) -> str:
    """Redact caps, contact cards, invites and recovery words from a text, since an error may quote the user's input."""
    text = without_secrets(text)
    if _MAYBE_RECOVERY_WORDS.search(text):
        from capsa.api.home.recovery_phrase import wordlist

        text = wordlist().conceal(text, "(recovery words)")
    return text


def escape_unknown_characters() -> None:
    """Make stdout print backslash escapes for characters that its encoding lacks, as stderr does."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors in _RAISING_ERROR_HANDLERS:
        sys.stdout.reconfigure(errors="backslashreplace")


def path_as_text(path: str | os.PathLike[str]) -> str:
    """Return a path as UTF-8, whatever the locale is; bytes that are not UTF-8 as in PEP 383."""
    text = os.fspath(path)
    return text if text.isascii() else os.fsencode(text).decode("utf-8", "surrogateescape")
