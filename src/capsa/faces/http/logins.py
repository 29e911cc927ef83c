"""Logins: programs show the home's token, and browsers a cookie that they got for a one-time code."""

from __future__ import annotations

import hmac
from collections.abc import Callable
from typing import Final

from capsa.api.web.endpoint import new_code
from capsa.runtime import Clock, Entropy

SESSION_SECONDS: Final = 30 * 86400
CODE_SECONDS: Final = 600
_CODES_MAX: Final = 100


class Logins:
    """One-time codes that let a browser in, and the cookies that it shows from then on.

    A cookie is when it ends, signed with the token: it outlasts the node's restarts, and ends when the token changes.
    """

    def __init__(self, read_token: Callable[[], str], clock: Clock, entropy: Entropy) -> None:
        """Know the home's token, a secret, which may change at any time."""
        self._read_token = read_token
        self._clock = clock
        self._entropy = entropy
        self._codes: dict[str, float] = {}
        """Until when each lets a browser in."""

    def is_token(self, shown: str) -> bool:
        """Whether this is the home's token."""
        return hmac.compare_digest(shown.encode(), self._read_token().encode())

    def make_code(self) -> str:
        """Return a code that lets one browser in, within `CODE_SECONDS`."""
        code = new_code(self._entropy)
        self.admit(code)
        return code

    def admit(self, code: str) -> None:
        """Let one browser in with this code, within `CODE_SECONDS`."""
        while len(self._codes) >= _CODES_MAX:
            del self._codes[next(iter(self._codes))]
        self._codes[code] = self._clock.now() + CODE_SECONDS

    def is_code(self, code: str) -> bool:
        """Whether this code would let a browser in."""
        now = self._clock.now()
        return now < self._codes.get(code, 0.0) <= now + CODE_SECONDS

    def use_code(self, code: str) -> str | None:
        """Return a cookie in exchange for a code; None if it was used, or is too old."""
        cookie = self.make_cookie() if self.is_code(code) else None
        self._codes.pop(code, None)
        return cookie

    def make_cookie(self) -> str:
        """Return a cookie that is good for `SESSION_SECONDS`."""
        ends = str(int(self._clock.now()) + SESSION_SECONDS)
        return f"{ends}.{self._sign(ends)}"

    def is_cookie(self, shown: str) -> bool:
        """Whether this cookie was made here, and has not ended."""
        ends, _, signature = shown.partition(".")
        if not (ends.isascii() and ends.isdecimal() and len(ends) < 20):
            return False
        is_ours = hmac.compare_digest(signature.encode(), self._sign(ends).encode())
        return is_ours and 0 < int(ends) - self._clock.now() <= SESSION_SECONDS  # else the clock was wrong meanwhile

    def _sign(self, ends: str) -> str:
        return hmac.digest(self._read_token().encode(), f"capsa session until {ends}".encode(), "sha256").hex()
