"""Recovery words however people lay them out, and what is not to be taken for a phrase."""

from __future__ import annotations

import pytest

from capsa.api.home.recovery_phrase import phrase_of, read_phrase, wordlist
from capsa.errors import UsageError
from tests.core.cast import seed

ENTROPY = seed("entropy")
WORDS = phrase_of(ENTROPY).split()


def lines(words: list[str], width: int) -> str:
    return "\n".join(" ".join(words[start : start + width]) for start in range(0, len(words), width))


def numbered(order: range | list[int]) -> str:
    return "\n".join(f"{place + 1}. {WORDS[place]}" for place in order)


DOWNWARDS = [WORDS[place] for row in range(8) for place in range(row, 24, 8)]


@pytest.mark.parametrize(
    "kept",
    [
        " ".join(WORDS),
        " ".join(WORDS).upper(),
        ", ".join(WORDS) + ".",
        lines(WORDS, 1),
        lines(WORDS, 6),
        lines([word[:4] for word in WORDS], 4),
        f"My words for the family wallet\n{lines(WORDS, 6)}\nOnce more: show them to nobody",
        f"family\nwallet\n\n{lines(WORDS, 1)}",
        numbered(range(24)),
        numbered([place for column in range(4) for place in range(column, 24, 4)]),
        lines(DOWNWARDS, 3),
        " ".join(f"{word} {place}" for place, word in enumerate(WORDS, 1)) + "\nThe end",
        "<table>" + "".join(f"<tr><td>{word}</td></tr>" for word in WORDS) + "</table>",
        f'{{"phrase": "{" ".join(WORDS)}", "copies": 3}}',
        "\u200b".join(" ".join(WORDS)),
        " ".join(WORDS)[:75] + "=\r\n" + " ".join(WORDS)[75:],
    ],
    ids=lambda kept: ascii(kept[:24]),
)
def test_a_phrase_is_read_however_it_was_kept(kept: str) -> None:
    assert read_phrase(kept) == ENTROPY


@pytest.mark.parametrize(
    ("kept", "says"),
    [
        ("", "are none"),
        (lines(WORDS[:18], 6), "are 18"),
        (f"My words\n{lines(WORDS[:23], 6)}", "are 23"),
        (f"My words\n{lines([*WORDS[:6], 'xyzzy', *WORDS[7:]], 6)}", "^Word 7 of"),
        (numbered([place for place in range(24) if place != 6]) + "\n7. xyzzy", "^Word 7 of"),
        (lines([*WORDS[1:], WORDS[0]], 5), "checksum"),
        (f"{lines(WORDS, 6)}\n\n{lines(phrase_of(seed('another')).split(), 6)}", "several"),
    ],
)
def test_what_is_no_single_phrase_is_told_by_number_and_place(kept: str, says: str) -> None:
    with pytest.raises(UsageError, match=says) as raised:
        read_phrase(kept)
    told = {word.strip(".,:").lower() for word in f"{raised.value.message} {raised.value.hint}".split()}
    assert not told & {*WORDS, "xyzzy"}


def test_words_are_counted_while_they_come() -> None:
    count = wordlist().count
    assert [count(lines(WORDS[:many], 6)) for many in (0, 1, 6, 23, 24)] == [0, 1, 6, 23, 24]
    assert count(f"<td>{'<td>'.join(WORDS[:7])}") == 7
    assert count("xyz, zyx: " + " ".join([*WORDS[:3], "xyzzy", *WORDS[4:9]])) == 9
