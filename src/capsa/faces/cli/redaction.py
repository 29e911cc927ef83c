"""What an error repeats of what was typed, without what may be a secret: caps, cards, invites, recovery words."""

from __future__ import annotations

import re
from typing import Final

from capsa.errors import without_secrets

_WORDY: Final = re.compile(r"(?:[a-z]{3,8}[\W\d_]+){7}[a-z]{3,8}", re.IGNORECASE)
"""As many words of this length in a row as few sentences have: only then is the list of words loaded."""


def conceal(text: str) -> str:
    """Replace each secret that can be told by its form with a noun."""
    text = without_secrets(text)
    if _WORDY.search(text):
        from capsa.client.recovery_phrase import wordlist

        text = wordlist().conceal(text, "(recovery words)")
    return text
