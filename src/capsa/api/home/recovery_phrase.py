"""The recovery phrase: an owner's 32 bytes of entropy as 24 English words (BIP-39), and back.

Errors never repeat a word, since the words are the secret.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mnemonic import Mnemonic

from capsa.core.keystore.recovery_phrase import PHRASE_WORDS, Wordlist
from capsa.errors import UsageError

_LANGUAGE: Final = "english"


def wordlist() -> Wordlist:
    """Return the words that phrases are made of."""
    return Wordlist(Mnemonic(_LANGUAGE).wordlist)


def phrase_of(entropy: bytes) -> str:
    """Encode the owner's secret entropy as a BIP-39 recovery phrase, with single spaces between the words."""
    return Mnemonic(_LANGUAGE).to_mnemonic(entropy)


def read_phrase(text: str) -> bytes:
    """Find the recovery phrase in free-form text, and decode it to the owner's entropy.

    Raises `UsageError` if the phrase is missing or invalid, or if there are several phrases.
    """
    return entropy_of(find_phrase(text))


def find_phrase(text: str) -> tuple[str, ...]:
    """Extract the most likely 24 recovery words from a text, without correcting typos; `UsageError` if that fails."""
    words, best = wordlist(), None
    for group in words.find(text):
        phrases = [phrase for phrase in group if words.is_phrase(phrase)]
        if len(phrases) > 1:
            raise UsageError("This text may have several sets of recovery words.", "Give only the 24 words, in order.")
        if phrases:
            return phrases[0]
        best = best or next(iter(group), None)
    if best is None:
        raise _word_count_error(words.count(text))
    return best


def unknown_word_positions(words: Sequence[str]) -> tuple[int, ...]:
    """Return the positions, counted from 1, of the words that are not in the BIP-39 word list."""
    known = frozenset(Mnemonic(_LANGUAGE).wordlist)
    return tuple(place for place, word in enumerate(words, 1) if word not in known)


def entropy_of(words: Sequence[str]) -> bytes:
    """Return the entropy that `phrase_of` encoded.

    Raises `UsageError`, which says how many words there are, where an unknown one stands, or that their checksum fails.
    """
    if len(words) != PHRASE_WORDS:
        raise _word_count_error(len(words))
    mnemonic = Mnemonic(_LANGUAGE)
    unknown = [str(place) for place in unknown_word_positions(words)]
    if unknown:
        places = f"Word {unknown[0]}" if len(unknown) == 1 else f"Words {', '.join(unknown[:-1])} and {unknown[-1]}"
        wrong = "is not a recovery word" if len(unknown) == 1 else "are not recovery words"
        raise UsageError(f"{places} of the {PHRASE_WORDS} {wrong}.", "Compare the spelling with your written copy.")
    phrase = " ".join(words)
    if not mnemonic.check(phrase):
        raise UsageError(
            "The recovery words are wrong: their checksum does not match.",
            "Compare each word and the order of the words with your written copy.",
        )
    return bytes(mnemonic.to_entropy(phrase))


def _word_count_error(count: int) -> UsageError:
    return UsageError(
        f"There must be {PHRASE_WORDS} recovery words, but there are {count or 'none'}.",
        "Compare them with your written copy.",
    )
