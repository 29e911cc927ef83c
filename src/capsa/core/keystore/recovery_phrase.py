"""Find recovery words in text: numbered, in columns, shortened to four letters, under a heading, on a page.

The search yields several candidates; the checksum tells which one is a phrase (BIP-39).
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Sequence
from hashlib import sha256
from itertools import islice
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.text.markup import readings

PHRASE_WORDS: Final = 24

Phrase: TypeAlias = tuple[str, ...]
"""A candidate recovery phrase. Words that are not in the word list are kept as they were typed."""

_SHORT: Final = 4
"""The number of leading letters that identify a word of the BIP-39 list."""
_WORD_BITS: Final = 11
_CHECKSUM_BITS: Final = 8
_KNOWN_WORDS_MIN: Final = 18
"""How many of 24 consecutive words must be in the word list for them to be a candidate recovery phrase."""
_WORDS_IN_A_ROW: Final = 8
"""The number of consecutive BIP-39 words from which text is redacted. capsa's own messages have at most six."""
_PLACES_MAX: Final = 4096
"""The maximum number of start positions at which a text is searched for a recovery phrase."""
_LETTERS: Final = re.compile(r"[^\W\d_]+")
_TOKEN: Final = re.compile(r"[^\W\d_]+|\d+")
_BREAK: Final = re.compile(r"""[\n\r\f:="“”'()\[\]{}<>]+""")
"""Characters that end a line, a heading or a quotation."""
_INVISIBLE: Final = re.compile("[\u00ad\u200b-\u200f\u2060\ufeff]|=\r?\n")
"""Characters that may split a word: those without width, and the line breaks of a saved mail (RFC 2045)."""


class _Word(Struct, frozen=True, gc=False):
    """A word of the searched text: whether it is in the BIP-39 list, and whether it begins or ends a line or quote."""

    text: str
    known: bool
    first: bool
    last: bool


class Wordlist:
    """The 2,048 words of BIP-39, with methods to validate, find and redact recovery phrases."""

    def __init__(self, words: Sequence[str]) -> None:
        self._numbers = {word: number for number, word in enumerate(words)}
        self._known = {word[:_SHORT]: word for word in words} | {word: word for word in words}

    def is_phrase(self, words: Phrase) -> bool:
        """Whether these are 24 words of the list, and their checksum holds."""
        if len(words) != PHRASE_WORDS or not all(word in self._numbers for word in words):
            return False
        bits = 0
        for word in words:
            bits = bits << _WORD_BITS | self._numbers[word]
        entropy = (bits >> _CHECKSUM_BITS).to_bytes((PHRASE_WORDS * _WORD_BITS - _CHECKSUM_BITS) // 8)
        return sha256(entropy).digest()[0] == bits & 0xFF

    def count(self, text: str) -> int:
        """Count the words of a phrase in a text, including a mistyped one among them."""
        *_, shown = readings(text)
        return max(end - start for start, end in _runs([word.known for word in self._words(shown)]))

    def conceal(self, text: str, instead: str) -> str:
        """Redact a text, by replacing every run of words that may be part of a recovery phrase."""
        words = list(_LETTERS.finditer(text))
        known = [word[0].lower() in self._known for word in words]
        all_known = [True] * _WORDS_IN_A_ROW
        pieces, done = [], 0
        for start, end in _runs(known):
            if any(
                known[place : place + _WORDS_IN_A_ROW] == all_known for place in range(start, end - _WORDS_IN_A_ROW + 1)
            ):
                pieces += [text[done : words[start].start()], instead]
                done = words[end - 1].end()
        return "".join((*pieces, text[done:]))

    def find(self, text: str) -> Iterator[tuple[Phrase, ...]]:
        """Yield the candidate recovery phrases in a text, in groups of equal likelihood, the likeliest first."""
        for reading in readings(text):
            yield tuple(dict.fromkeys(self._numbered(_TOKEN.findall(_plain(reading)))))
            words = self._words(reading)
            places = list(islice(_places(words), _PLACES_MAX))
            runs = [words[place : place + PHRASE_WORDS] for place in places]
            yield tuple(dict.fromkeys(_texts(run) for run in runs if all(word.known for word in run)))
            yield tuple(dict.fromkeys(_texts(run) for run in runs if not all(word.known for word in run)))
            yield tuple(dict.fromkeys(columns for run in runs if (columns := _read_by_columns(run))))

    def _words(self, text: str) -> list[_Word]:
        """Return the words of a text, without numbers."""
        words: list[_Word] = []
        for line in _BREAK.split(_plain(text)):
            tokens = _LETTERS.findall(line) if line else ()
            last = len(tokens) - 1
            for place, token in enumerate(tokens):
                word = self._known.get(token)
                words.append(_Word(word or token, word is not None, place == 0, place == last))
        return words

    def _numbered(self, tokens: Sequence[str]) -> Iterator[Phrase]:
        """Yield the phrases that are written as numbered words, with each number from 1 to 24 occurring once."""
        start = 0
        while start + 1 < len(tokens):
            found: dict[int, str] = {}
            while start + 1 < len(tokens) and tokens[start].isdecimal() and not tokens[start + 1].isdecimal():
                number = int(tokens[start]) if len(tokens[start]) < 3 else 0
                if not 1 <= number <= PHRASE_WORDS or number in found:
                    break
                found[number] = self._known.get(tokens[start + 1], tokens[start + 1])
                start += 2
            if len(found) == PHRASE_WORDS:
                yield tuple(found[number] for number in range(1, PHRASE_WORDS + 1))
            start += 0 if found else 1


def _runs(known: Sequence[bool]) -> Iterator[tuple[int, int]]:
    """Yield where runs of known words begin and end; a run may have single unknown words inside."""
    start = end = 0
    for place, one in enumerate(known):
        if one:
            if place > end + 1:
                yield start, end
                start = place
            elif start == end:
                start = place
            end = place + 1
    yield start, end


def _plain(text: str) -> str:
    return unicodedata.normalize("NFKD", _INVISIBLE.sub("", text)).lower()


def _texts(words: Sequence[_Word]) -> Phrase:
    return tuple(word.text for word in words)


def _places(words: Sequence[_Word]) -> Iterator[int]:
    """Yield the start indexes of 24 mostly known words that are delimited by line ends or unknown words."""
    fitting = sum(word.known for word in words[: PHRASE_WORDS - 1])
    for start in range(len(words) - PHRASE_WORDS + 1):
        end = start + PHRASE_WORDS
        fitting += words[end - 1].known
        if fitting >= _KNOWN_WORDS_MIN:
            begins, ends = words[start], words[end - 1]
            if (begins.first or (begins.known and not words[start - 1].known)) and (
                ends.last or (ends.known and not words[end].known)
            ):
                yield start
        fitting -= words[start].known


def _read_by_columns(words: Sequence[_Word]) -> Phrase:
    """Reorder recovery words that were printed in columns of equal length, by reading down each column.

    The result is empty if the words do not form such a grid.
    """
    rows = sum(word.first for word in words)
    if not 1 < rows < PHRASE_WORDS or PHRASE_WORDS % rows:
        return ()
    width = PHRASE_WORDS // rows
    if not all(words[start].first for start in range(0, PHRASE_WORDS, width)):
        return ()
    return tuple(words[place].text for column in range(width) for place in range(column, PHRASE_WORDS, width))
