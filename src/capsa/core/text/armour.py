"""Text armour: encode caps, contact cards and invites as text that people can copy, print and paste.

The form is `<scheme>:<base32 of the data and a 4-byte checksum>`. The checksum finds typing errors, and the end of an
armoured text within another; it proves nothing. `capsa.core.files.caps` and `capsa.core.members.cards` decode the data.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from itertools import accumulate, islice
from typing import Final

from blake3 import blake3

from capsa.core.ids import to_base32
from capsa.core.keys import Label, length_prefixed
from capsa.core.text.markup import readings
from capsa.core.text.numbered_lines import LINE_LENGTH, read_lines, spellings
from capsa.errors import UsageError

SCHEME_CAP: Final = "capsa-cap"
SCHEME_CARD: Final = "capsa-card"
SCHEME_INVITE: Final = "capsa-invite"
CHECKSUM_SIZE: Final = 4

SCHEMES: Final = (SCHEME_CAP, SCHEME_CARD, SCHEME_INVITE)

_NOUNS: Final = {SCHEME_CAP: "a cap", SCHEME_CARD: "a contact card", SCHEME_INVITE: "an invite"}
_CHECKED: Final = {scheme: length_prefixed(Label.TEXT_CHECKSUM.encode(), scheme.encode()) for scheme in _NOUNS}
"""For each scheme, the bytes that are hashed before the data to compute an armoured text's checksum."""

_BEGINNING: Final = re.compile(
    r"(?<![^\W_])capsa\W{0,4}[-\u2010-\u2015\u2212]\W{0,4}(cap|card|invite)[\W_]{0,4}:", re.IGNORECASE
)
"""Matches a prefix such as `capsa-cap:`, even if it is wrapped at its dash or has a typographic dash."""
_PIECE: Final = re.compile(r"[a-z0-9]+", re.ASCII | re.IGNORECASE)
_FIRST_LINE: Final = re.compile(r"^[ \t>]*+(?:1[ \t.):]*+)?(?:\w{5}[ \t]*+){8}\w{3}\s", re.ASCII | re.MULTILINE)
"""Matches the first numbered line of a contact card that was typed from paper without its prefix."""
_RECOGNISED_LENGTH_MIN: Final = 16
"""The number of characters that must follow a prefix such as `capsa-cap:` for it to be more than a mention."""
_DIGITS: Final = re.compile("[^a-z2-7]")
_WORK_MAX: Final = 32 * 1024 * 1024
"""The maximum bytes to hash while searching one input for the ends of armoured texts, even long, wrapped ones."""
_TYPED_MAX: Final = 4
"""The maximum number of places in a text at which a contact card in numbered lines is searched for."""


def armour(scheme: str, data: bytes) -> str:
    """Encode `data` as one line of text, in lower case, that begins with the scheme."""
    assert scheme in _NOUNS
    return f"{scheme}:{to_base32(data + _checksum(scheme, data))}"


def has_scheme(scheme: str, text: str) -> bool:
    """Whether a text seems to contain a cap, card or invite: it begins with the scheme, or has data after it."""
    return any(
        not _PIECE.search(text, 0, begins)
        or len("".join(_pieces(text[ends:stops], _RECOGNISED_LENGTH_MIN))) >= _RECOGNISED_LENGTH_MIN
        for begins, ends, stops in _places(scheme, text)
    )


def has_card(text: str) -> bool:
    """Whether a text seems to contain a contact card, either with its prefix or as numbered lines."""
    return has_scheme(SCHEME_CARD, text) or _FIRST_LINE.search(text) is not None


def unarmour(scheme: str, text: str, *, size_max: int) -> bytes:
    """Return the data of the one armoured text of this scheme in `text`, as `find_armoured` finds it.

    Raises `UsageError` if there is none, a mistyped one, one of another scheme, or several that differ.
    """
    found = find_armoured(scheme, text, size_max=size_max)
    if len(found) > 1:
        raise UsageError(f"Expected {_NOUNS[scheme]}, but this text has {len(found)} different ones.", "Give only one.")
    return found[0]


def find_armoured(scheme: str, text: str, *, size_max: int) -> tuple[bytes, ...]:
    """Return the data of all whole armoured texts of this scheme in `text`, each once.

    Raises `UsageError` if there is none. Text around them is ignored, and so are capitals, signs and white space
    within: people quote, wrap, retype and mail them. A card may be in numbered lines. Ignores texts with more than
    `size_max` bytes of data. Takes linear time.
    """
    for reading in readings(text):
        if found := tuple(dict.fromkeys(_whole(scheme, reading, size_max))):
            return found
    if scheme == SCHEME_CARD and (typed := _typed_card(text, size_max)) is not None:
        return (typed,)
    noun = _NOUNS[scheme]
    if any(_places(scheme, text)):
        raise UsageError(f"This is {noun} with characters missing or mistyped.", "Copy all of it again.")
    for other, other_noun in _NOUNS.items():
        if has_scheme(other, text):
            raise UsageError(f"This is {other_noun}, not {noun}.", f"Give {noun}; it begins with {scheme}:.")
    raise UsageError(f"This is not {noun}.", f"One begins with {scheme}:.")


def _checksum(scheme: str, data: bytes) -> bytes:
    return blake3(_CHECKED[scheme] + length_prefixed(data)).digest()[:CHECKSUM_SIZE]


def _places(scheme: str, text: str) -> Iterator[tuple[int, int, int]]:
    """Locate the tokens in a text that begin with a prefix (`scheme`) such as `capsa-cap`.

    Yields three offsets for each: the start and the end of its prefix, and the start of the next capsa prefix or else
    the end of the text.
    """
    before: re.Match[str] | None = None
    for found in (*_BEGINNING.finditer(text), None):
        if before is not None and f"capsa-{before[1].lower()}" == scheme:
            yield before.start(), before.end(), len(text) if found is None else found.start()
        before = found


def _pieces(text: str, length_max: int) -> list[str]:
    """Return a text's first alphanumeric runs in lower case, stopping once their total length exceeds a limit."""
    pieces: list[str] = []
    length = 0
    for found in _PIECE.finditer(text):
        pieces.append(found[0].lower())
        length += len(found[0])
        if length > length_max:
            break
    return pieces


def _whole(scheme: str, text: str, size_max: int) -> Iterator[bytes]:
    """Yield the decoded data of each armoured text of a scheme whose checksum is valid."""
    length_max = _length(size_max + CHECKSUM_SIZE)
    work = _WORK_MAX
    for _, begins, ends in _places(scheme, text):
        pieces = _pieces(text[begins:ends], length_max)
        stops = [length for length in accumulate(map(len, pieces)) if length <= length_max]
        for data in _beginnings("".join(pieces), stops):
            work -= len(data)
            if work < 0:
                return
            if data[-CHECKSUM_SIZE:] == _checksum(scheme, data[:-CHECKSUM_SIZE]):
                yield data[:-CHECKSUM_SIZE]
                break


def _typed_card(text: str, size_max: int) -> bytes | None:
    """Return the data of a card in numbered lines, if there is one; `UsageError` names the line that is wrong."""
    *_, shown = readings(text)
    headed = [shown[begins:ends] for _, begins, ends in islice(_places(SCHEME_CARD, shown), _TYPED_MAX)]
    bare = [shown[line.start() :] for line in islice(_FIRST_LINE.finditer(shown), _TYPED_MAX)]
    error = None
    for part in headed or [shown, *bare]:
        typed = "".join(_pieces(part, _length(size_max)))
        lines = read_lines(typed)
        body = lines.text + lines.rest[:LINE_LENGTH]
        for data in _beginnings(body, list(range(max(len(lines.text) - LINE_LENGTH, 0), len(body) + 1))):
            if data[-CHECKSUM_SIZE:] == _checksum(SCHEME_CARD, data[:-CHECKSUM_SIZE]):
                return data[:-CHECKSUM_SIZE]
        if lines.right and not lines.rest:
            error = UsageError(f"The contact card continues after line {lines.right}.", "Type the other lines, too.")
        elif lines.right or ((headed or bare) and typed.startswith("1")):
            error = UsageError(
                f"Line {lines.right + 1} of the contact card is missing or mistyped.",
                "Compare it with the paper, from its number to its last three characters.",
            )
    if error is not None:
        raise error
    return None


def _beginnings(body: str, stops: list[int]) -> Iterator[bytes]:
    """Decode the prefixes of a base32 text that have the given lengths, and yield those that are canonical."""
    for letters in spellings(body):
        strange = _DIGITS.search(letters)
        known = letters[: strange.start() if strange else None]
        data = base64.b32decode(known.upper() + "A" * (-len(known) % 8))
        for stop in stops:
            if stop > len(known):
                break
            size = stop * 5 // 8
            if size >= CHECKSUM_SIZE and _length(size) == stop and not _rest(data, stop):
                yield data[:size]


def _length(size: int) -> int:
    """Return the number of base32 characters that encode the given number of bytes."""
    return (8 * size + 4) // 5


def _rest(data: bytes, stop: int) -> int:
    """Return the padding bits of a base32 text of `stop` characters, which are zero if the text is canonical."""
    size, bits = divmod(stop * 5, 8)
    return data[size] >> (8 - bits) if bits else 0
