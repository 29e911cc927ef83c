"""Logins: programs show the home's token, and browsers a cookie that they got for a one-time code."""

from __future__ import annotations

import hmac
from collections.abc import Callable
from typing import Final

from capsa.api.web.endpoint import LOCAL_MARK, new_code
from capsa.runtime import Clock, Entropy

SESSION_SECONDS: Final = 30 * 86400
CODE_SECONDS: Final = 600
_CODES_MAX: Final = 100
_LOCAL_PART: Final = "~"


class Logins:
    """One-time codes that let a browser in, and the cookies that it shows from then on.

    A cookie is when it ends, signed with the token: it outlasts the node's restarts, and ends when the token changes.
    A `local` one is signed with the local secret, too, so that a program with the token cannot make one.
    """

    def __init__(
        self, read_token: Callable[[], str], clock: Clock, entropy: Entropy, read_local: Callable[[], str] = str
    ) -> None:
        """Know the home's token and its local secret, if it has one; both may change at any time."""
        self._read_local = read_local
        self._read_token = read_token
        self._clock = clock
        self._entropy = entropy
        self._codes: dict[str, float] = {}
        """Until when each lets a browser in."""

    def is_token(self, shown: str) -> bool:
        """Whether this is the home's token."""
        return hmac.compare_digest(shown.encode(), self._read_token().encode())

    def make_code(self, local_secret: str = "") -> str:
        """Return a code that lets one browser in, within `CODE_SECONDS`; a local one for the right `local_secret`."""
        local = bool(local_secret) and hmac.compare_digest(local_secret.encode(), self._read_local().encode())
        code = new_code(self._entropy, local=local)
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
        cookie = self.make_cookie(local=code.startswith(LOCAL_MARK)) if self.is_code(code) else None
        self._codes.pop(code, None)
        return cookie

    def make_cookie(self, *, local: bool = False) -> str:
        """Return a cookie that is good for `SESSION_SECONDS`."""
        ends = str(int(self._clock.now()) + SESSION_SECONDS)
        cookie = f"{ends}.{_sign(self._read_token(), ends)}"
        return f"{cookie}{_LOCAL_PART}{_sign(self._read_local(), cookie)}" if local else cookie

    def is_local(self, shown: str) -> bool:
        """Whether this is the cookie of a browser that `capsa web` logged in."""
        cookie, _, signature = shown.partition(_LOCAL_PART)
        if not (signature and self.is_cookie(cookie) and (secret := self._read_local())):
            return False
        return hmac.compare_digest(signature.encode(), _sign(secret, cookie).encode())

    def is_cookie(self, shown: str) -> bool:
        """Whether this cookie was made here, and has not ended."""
        ends, _, signature = shown.partition(_LOCAL_PART)[0].partition(".")
        if not (ends.isascii() and ends.isdecimal() and len(ends) < 20):
            return False
        is_ours = hmac.compare_digest(signature.encode(), _sign(self._read_token(), ends).encode())
        return is_ours and 0 < int(ends) - self._clock.now() <= SESSION_SECONDS  # else the clock was wrong meanwhile


def _sign(secret: str, ends: str) -> str:
    return hmac.digest(secret.encode(), f"capsa session until {ends}".encode(), "sha256").hex()
