"""Anonymisation of a support bundle: redacting names, addresses, file names and secrets.

Each known name or host gets a consistent placeholder, such as `name-2` or `host-1`. Any other word is kept only if it
occurs in capsa's own code, so that unforeseen names are redacted too.
"""

from __future__ import annotations

import errno
import os
import re
import signal
from collections.abc import Collection, Mapping, Set
from functools import cache
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

import capsa
from capsa.core.ids import ID_SIZE, format_id
from capsa.frontends.cli.output import conceal
from capsa.platform.status import is_regular_file

HIDDEN: Final = "***"
ID_SHOWN: Final = 12
_URL: Final = re.compile(
    r"\b([a-z][a-z0-9+]*)://(?:[^\s/@]*@)?(\[[^\]\s]*\]|[^\s/:,;'\"()<>]+)(:\d+)?([/?#][^\s,;'\"()<>]*)?"
)
_IPV4: Final = re.compile(r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?![\d.])")
_PLAIN_HOSTS: Final = frozenset({"0.0.0.0", "[::]", "127.0.0.1", "[::1]", "localhost"})
_SEPARATORS: Final = re.compile(r"[-_/.,:;'’=+%&|()\[\]]+")
_NUMBER: Final = re.compile(r"[\d.,:;+%/()TZ-]{1,32}", re.ASCII)
_VERSION: Final = re.compile(r"\d{1,3}\.\d{1,3}\.\d{1,3}\.dev\d{1,3}", re.ASCII)
_PLACEHOLDER: Final = re.compile(r"(?:name|host)-\d+")
_NAMED: Final = re.compile(r"(?:^|(?<=[:,] ))[^:,]+?(?= \([a-z2-7]{12}\))|(?<=Missing copies for ).+?(?= were made)")
"""Matches members' names by their position in the log messages of `capsa.core.health.event_log`.

This also catches an unknown member whose name consists of common words.
"""
_COMMIT: Final = re.compile(r"[0-9a-f]{10}\W*")
_FILE: Final = re.compile(r"\.[a-z][a-z0-9]{1,4}$")
_OWN_FILES: Final = frozenset({"capsa.toml", "home.json", "state.db", "store/index.db", "index.db", "control.sock"})
_NAMES: Final = frozenset({"name", "owner"})
"""The fields of JSON log records that contain the names of people or computers."""
_UNNAMED: Final = frozenset({"Node", "this home", ""})
_TOKEN_MAX: Final = 40
_VOCABULARY_SOURCES: Final = (
    "api",
    "client",
    "core",
    "net",
    "node",
    "stores",
    "errors.py",
    "frontends/http",
    "frontends/cli/runner.py",
)
"""The source files whose words are not redacted, because this code writes log messages and health reports.

The help texts are not included, because their examples contain file names.
"""
_LONG_NUMBER: Final = re.compile(r"\d{4,}")
"""A number that is long enough to be a PIN or a password."""
_LETTERS_OR_DIGITS: Final = re.compile(r"[^\W\d_]+|\d+")
_PROSE: Final = re.compile(r'""".*?"""|^ *#[^\n]*', re.DOTALL | re.MULTILINE)
"""Matches docstrings and comment lines. Their words never appear in a message, and need not escape redaction."""
_WORD: Final = re.compile(r"[a-z]+")


class Masker:
    """Redacts private information from texts, and uses the same placeholder for a name in all of them."""

    def __init__(
        self, vocabulary: Set[str], names: Collection[str], ids: Collection[bytes] = (), commands: Collection[str] = ()
    ) -> None:
        """Set up the redaction.

        `vocabulary` has the lower-case words that may stay. `names` are the names of people and places, which get
        placeholders. `ids` are the ids of nodes and owners, which are shortened. `commands` are the owner's hook
        commands or their arguments, any part of which may be a password.
        """
        self._commands = sorted((one for one in commands if " " in one.strip()), key=len, reverse=True)
        self._command_parts = {part for one in commands for part in _LETTERS_OR_DIGITS.findall(one)}
        self._vocabulary = vocabulary
        self._hosts: dict[str, str] = {}
        self._stand_ins = {name: f"name-{number}" for number, name in enumerate(sorted({*names} - {""}), 1)}
        self._ids = {format_id(each): format_id(each)[:ID_SHOWN] for each in ids}
        self._shown = {*self._ids.values(), *(each.hex()[:8] for each in ids)}
        known = sorted(self._stand_ins, key=len, reverse=True)
        self._known = re.compile(rf"(?<!\w)(?:{'|'.join(map(re.escape, known))})(?!\w)") if known else None

    def text(self, text: str) -> str:
        """Return a text with names, addresses, secrets and unknown words redacted."""
        for command in self._commands:
            text = text.replace(command, HIDDEN)
        text = _LONG_NUMBER.sub(self._unless_in_command, text)
        text = _URL.sub(lambda found: f"{found[1]}://{self._host(found[2])}{found[3] or ''}", conceal(text))
        text = _IPV4.sub(lambda found: self._host(found[0]), text)
        if self._known is not None:
            text = self._known.sub(lambda found: self._stand_ins[found[0]], text)
        text = _NAMED.sub(lambda found: self._name(found[0]), text)
        tokens = text.split(" ")
        return " ".join(
            token if before.endswith("commit") and _COMMIT.fullmatch(token) else self._token(token)
            for before, token in zip(("", *tokens), tokens, strict=False)
        )

    def foreign_text(self, text: str) -> str:
        """Redact a line of another program's output, including long numbers and the words of hook commands."""
        return _LONG_NUMBER.sub(HIDDEN, _LETTERS_OR_DIGITS.sub(self._unless_in_command, self.text(text)))

    def _unless_in_command(self, found: re.Match[str]) -> str:
        return HIDDEN if found[0] in self._command_parts else found[0]

    def value(self, value: object) -> object:
        """Recursively redact a value and convert it to JSON types.

        Ids are shortened. Structs become dictionaries with their fields' encoded names, so that a renamed field can
        keep its earlier name in the bundle.
        """
        if isinstance(value, Struct):
            return dict(zip(value.__struct_encode_fields__, map(self.value, astuple(value)), strict=True))
        if isinstance(value, Mapping):
            return {
                self.text(str(name)): self._name(str(each)) if name in _NAMES else self.value(each)
                for name, each in value.items()
            }
        if isinstance(value, list | tuple | set | frozenset):
            return [self.value(each) for each in value]
        if isinstance(value, bytes):
            return format_id(value)[:ID_SHOWN] if len(value) == ID_SIZE else HIDDEN
        return value if value is None or isinstance(value, bool | int | float) else self.text(str(value))

    def _name(self, name: str) -> str:
        """Return a known name's placeholder, or `***` for an unknown name. Generic labels such as "Node" are kept."""
        shown = self._stand_ins.get(name, name)
        return shown if _PLACEHOLDER.fullmatch(shown) or shown in _UNNAMED else HIDDEN

    def _host(self, host: str) -> str:
        return host if host in _PLAIN_HOSTS else self._hosts.setdefault(host, f"host-{len(self._hosts) + 1}")

    def _token(self, token: str) -> str:
        """Return a word if it is harmless, such as a number or one of capsa's own words; otherwise `***`."""
        bare = token.strip(".,:;!?'\"()[]<>")
        if bare in self._ids:
            return token.replace(bare, self._ids[bare])
        if not bare or bare in self._shown or _NUMBER.fullmatch(bare) or _PLACEHOLDER.fullmatch(bare):
            return token
        scheme, separator, rest = bare.partition("://")
        if separator and scheme in self._vocabulary:
            return token if _is_place(rest) else HIDDEN
        if bare in _OWN_FILES or _VERSION.fullmatch(bare):
            return token
        if len(bare) > _TOKEN_MAX or bare.startswith(("/", "~")) or _FILE.search(bare.lower()):
            return HIDDEN
        parts = filter(None, _SEPARATORS.split(bare.lower()))
        return token if all(part in self._vocabulary or part.isdecimal() for part in parts) else HIDDEN


def _is_place(rest: str) -> bool:
    """Whether a `host:port` text is safe to show, because its host is a placeholder or a generic local address."""
    host = re.sub(r":\d+$", "", rest)
    return host in _PLAIN_HOSTS or re.fullmatch(r"host-\d+", host) is not None


@cache
def vocabulary() -> frozenset[str]:
    """Return the lower-case words that need no redaction: those of capsa's source code and of the system's errors.

    A packaged executable may have no source code, in which case more words are redacted.
    """
    package = Path(capsa.__file__).parent
    texts = [os.strerror(number) for number in errno.errorcode] + [number.name for number in signal.Signals]
    for name in _VOCABULARY_SOURCES:
        place = package / name
        for file in [place] if is_regular_file(place) else place.rglob("*.py"):
            texts += (file.parent.name, _PROSE.sub("", file.read_text("utf-8")))
    return frozenset(word for text in texts for word in _WORD.findall(text.lower()))
