"""Quote the error message of another program without the secrets that it may contain.

Such messages can contain signed URLs, access tokens and whole responses of a server. Secrets have too many forms to be
recognised, so only ordinary words and short numbers are kept.
"""

from __future__ import annotations

import re
from typing import Final

_OMISSION: Final = "..."
_READ_LENGTH_MAX: Final = 4096
_LENGTH_MAX: Final = 200
_PUNCTUATION: Final = "\"'()[]{},.:;!?"
_ORDINARY: Final = re.compile(
    r"[A-Za-z]?[a-z]{0,14}(?:[-_'][a-z]{1,14}){0,3}"
    r"|(?:[A-Z]?[a-z]{3,14})(?:[A-Z][a-z]{2,14}){1,4}"
    r"|[A-Z]{2,8}(?:_[A-Z]{2,12}){0,4}"
    r"|\d{1,3}|[Ii]/[Oo]|-"
)
"""Matches a word, a name such as `QuotaExceeded` or `SSH_FX_FAILURE`, or a status code."""
_MARKUP: Final = re.compile(r"<(\w*(?:pass|pwd|key|token|secret|signature|credential)\w*)>[^<]*|</?\w+>", re.IGNORECASE)
"""Matches the tags of XML and HTML, together with the content of those that are named like a secret."""
_LABELLED_SECRET: Final = re.compile(
    r"(?:(?:pass|pwd|token|secret|key|credential|cookie|authorization|signature)\w*\W{0,2}[:=]|\b(?:bearer|basic)\s).*",
    re.IGNORECASE | re.DOTALL,
)
"""Matches a label such as `password:`, and all that follows it, because the secret may consist of ordinary words."""
_WORD_AFTER_LABEL: Final = re.compile(
    r"""(\b(?:pass(?:word|phrase|wd)?|pwd|token|secret|key)\s+)(?:"[^"]*"|'[^']*'|\S+)""", re.IGNORECASE
)
"""Matches a label without a colon, as in `invalid token abc`, and the word or quotation that follows it."""
_URL: Final = re.compile(r"\S*(?:://|\?\w+=)\S*")


def redact_message(message: str) -> str:
    """Return the harmless words of a message in one short line, with three dots in place of everything else."""
    text = _MARKUP.sub(" ", message[:_READ_LENGTH_MAX])
    text = _LABELLED_SECRET.sub(f" {_OMISSION}", _URL.sub(_OMISSION, text))
    text = _WORD_AFTER_LABEL.sub(rf"\1{_OMISSION}", text)
    words = list[str]()
    for word in text.split():
        shown = word if _ORDINARY.fullmatch(word.strip(_PUNCTUATION)) else _OMISSION
        if shown != _OMISSION or words[-1:] != [_OMISSION]:
            words.append(shown)
    line = " ".join(words)
    # The end is kept, because programs put the cause behind the steps that have failed.
    return line if len(line) <= _LENGTH_MAX else f"{_OMISSION} {line[-_LENGTH_MAX:].partition(' ')[2]}"
