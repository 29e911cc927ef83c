"""Find the access key in a file as providers and their tools write it: JSON, CSV, a shell script or named lines.

No error repeats the input, which contains a secret.
"""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, TypeAlias

from capsa.errors import UsageError

KeyFields: TypeAlias = dict[str, str]
"""The parts of one access key, under the names `key_id`, `secret` and `token`."""

SUBJECT: Final = "The bucket's credentials file"
"""How error messages refer to the file."""
FORM_HINT: Final = "Write two lines: aws_access_key_id = ..., and aws_secret_access_key = ..."
"""The hint for a file that cannot be used."""

_FIELDS: Final = {
    **dict.fromkeys(("accesskeyid", "accesskey", "keyid", "applicationkeyid"), "key_id"),
    **dict.fromkeys(("secretaccesskey", "secretkey", "applicationkey"), "secret"),
    "sessiontoken": "token",
}
"""The part of a key that each label stands for. Labels are in lower case, without separators, `aws` or `b2`."""
_LINE: Final = re.compile(r"""(?i:export |set )?([\w -]{1,40}+)[=:] ?["'“”„‘’]?(\S*?)["'“”‘’]?(?: [#;].*)?""")
"""A label and its value, which may be followed by a comment."""
_SHELL_LINE: Final = re.compile(r"(?i)export |\$env:|set -[a-z]+ ")
"""The beginning of a line of sh, PowerShell or fish that sets variables."""
_ASSIGNMENT: Final = re.compile(
    r"""(?i)(?:export |\$env:|set -[a-z]+ )?(\w+)(?: ?= ?| )("[^"]*"|'[^']*'|[^\s;"'“”„‘’]+)(?:[ ;]+|$)"""
)
"""One assignment in a line of sh, PowerShell or fish. The groups are the variable's name and its value."""


def find_access_key(text: str) -> KeyFields:
    """Return the only key in a file, or that of the profile `default`; raises `UsageError` if there is no such key."""
    lines = [line for line in text.splitlines() if line.strip()]
    is_json = re.match(r"\s*+\[?\s*+\{", text)
    keys = _in_json(text) if is_json else _in_table(lines) or _in_profiles(lines)
    found = keys[0] if keys else {}
    if any(key != found for key in keys):
        raise UsageError(f"{SUBJECT} has several keys.", "Give capsa a file with only one of them.")
    for field, name in (("key_id", "aws_access_key_id"), ("secret", "aws_secret_access_key")):
        if not found.get(field):
            raise UsageError(f"{SUBJECT} has no line '{name} = ...'.", FORM_HINT)
    return found


def _field_of(label: str) -> str | None:
    return _FIELDS.get(re.sub(r"[-_\s]", "", label.lower()).removeprefix("aws").removeprefix("b2"))


def _fields(pairs: Iterable[tuple[str, object]]) -> KeyFields:
    """Pick the access key's id, secret and token out of (label, value) pairs."""
    return {field: value.strip() for label, value in pairs if isinstance(value, str) and (field := _field_of(label))}


def _in_json(text: str) -> list[KeyFields]:
    """Return the keys in the objects of a JSON document, at any depth."""
    objects = list[KeyFields]()
    try:
        json.loads(text, object_pairs_hook=lambda pairs: objects.append(_fields(pairs)))
    except ValueError, RecursionError:
        raise UsageError(f"{SUBJECT} is not valid JSON.", "Download it again, and do not edit it.") from None
    return [one for one in objects if any(one.values())]


def _in_table(lines: Sequence[str]) -> list[KeyFields]:
    """Return the keys in the rows below a CSV header; nothing if no line is a header with both parts of a key."""
    for delimiter in ",;\t":
        rows = (next(csv.reader([line], delimiter=delimiter, skipinitialspace=True)) for line in lines)
        for header in rows:
            if {"key_id", "secret"} <= {*map(_field_of, header)} and not header[0].startswith("#"):
                keys = (_fields(zip(header, row, strict=False)) for row in rows)
                return [key for key in keys if key.get("secret")]
    return []


def _in_profiles(typed: Sequence[str]) -> list[KeyFields]:
    """Return the key of the default or only profile, if any. Lines before the first `[profile]` are the default."""
    lines = [" ".join(line.split()) for line in typed]
    # A secret in an INI file may end with a semicolon. A key's id never does, unless the file is a script.
    is_script = any(re.match(r"\w+=\S+;", line) and "key_id" in _fields(_assignments(line)) for line in lines)
    profiles, profile = dict[str, KeyFields](), "default"
    for line, following in zip(lines, [*lines[1:], ""], strict=False):
        if line.startswith("["):
            profile = line[1:].partition("]")[0].strip().lower()
        elif found := _in_line(line, following, is_script=is_script):
            fields = profiles.setdefault(profile, {})
            if "=" not in line and "key_id" in found and fields.get("key_id", found["key_id"]) != found["key_id"]:
                # A later assignment replaces a key, but a second labelled id means that the file has several keys.
                return [fields, found]
            fields.update(found)
    if len(profiles) > 1 and "default" not in profiles:
        raise UsageError(
            f"{SUBJECT} has several profiles, and none is [default].", "Give capsa a separate credentials file."
        )
    return [profiles["default"]] if "default" in profiles else [*profiles.values()]


def _in_line(line: str, following: str, *, is_script: bool) -> KeyFields:
    """Return the parts of a key that a line sets. In text from a web page, the value is on the `following` line."""
    if (is_script or _SHELL_LINE.match(line)) and (found := _fields(_assignments(line))):
        if any(re.match(r'"?(?:\$[({]|\$[A-Z_][A-Z0-9_]*"?$|`)', value) for value in found.values()):
            raise UsageError(f"{SUBJECT} takes the key from a variable or a command.", FORM_HINT)
        return {field: value[1:-1] if value[0] in "\"'" else value for field, value in found.items()}
    if line.endswith(":") and _field_of(line[:-1]) and re.fullmatch(r"[\w/+-]+=*", following):
        line += following
    match = _LINE.fullmatch(line.removesuffix(";") if _SHELL_LINE.match(line) else line)
    return _fields([(match[1], match[2])]) if match else {}


def _assignments(line: str) -> Iterator[tuple[str, str]]:
    """Yield the variables that a line of a script sets, and their values with any quotes."""
    place = 0
    while match := _ASSIGNMENT.match(line, place):
        yield match[1], match[2]
        place = match.end()
