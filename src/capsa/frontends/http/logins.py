"""HTTP authentication: the API token for programs, and one-time sign-in codes and session cookies for browsers."""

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
    """Issues and verifies one-time sign-in codes and session cookies, and verifies the API token.

    A cookie consists of its expiry time, signed with the API token. So it survives restarts of the node, and becomes
    invalid when the token changes. A local cookie, which allows access to this computer's folders, is also signed with
    the local secret, so that a program with only the token cannot forge it.
    """

    def __init__(
        self, read_token: Callable[[], str], clock: Clock, entropy: Entropy, read_local: Callable[[], str] = str
    ) -> None:
        """Create the authenticator.

        The API token and the local secret are read through callbacks, since both may change.
        """
        self._read_local = read_local
        self._read_token = read_token
        self._clock = clock
        self._entropy = entropy
        self._codes: dict[str, float] = {}
        """The expiry time of each unused sign-in code, in Unix seconds."""

    def is_token(self, shown: str) -> bool:
        """Whether a string is the node's API token. The comparison takes constant time."""
        return hmac.compare_digest(shown.encode(), self._read_token().encode())

    def make_code(self, local_secret: str = "") -> str:
        """Create a one-time sign-in code that is valid for `CODE_SECONDS`.

        If the correct local secret is given, the session also gets access to this computer's folders.
        """
        local = bool(local_secret) and hmac.compare_digest(local_secret.encode(), self._read_local().encode())
        code = new_code(self._entropy, local=local)
        self.admit(code)
        return code

    def admit(self, code: str) -> None:
        """Register a one-time sign-in code, which is valid for `CODE_SECONDS`."""
        while len(self._codes) >= _CODES_MAX:
            del self._codes[next(iter(self._codes))]
        self._codes[code] = self._clock.now() + CODE_SECONDS

    def is_code(self, code: str) -> bool:
        """Whether a sign-in code is valid. This does not use up the code."""
        now = self._clock.now()
        return now < self._codes.get(code, 0.0) <= now + CODE_SECONDS

    def use_code(self, code: str) -> str | None:
        """Exchange a sign-in code for a session cookie; return None if the code is unknown, used or expired."""
        cookie = self.make_cookie(local=code.startswith(LOCAL_MARK)) if self.is_code(code) else None
        self._codes.pop(code, None)
        return cookie

    def make_cookie(self, *, local: bool = False) -> str:
        """Return a session cookie that is valid for `SESSION_SECONDS`.

        `local` adds access to this computer's folders.
        """
        ends = str(int(self._clock.now()) + SESSION_SECONDS)
        cookie = f"{ends}.{_sign(self._read_token(), ends)}"
        return f"{cookie}{_LOCAL_PART}{_sign(self._read_local(), cookie)}" if local else cookie

    def is_local(self, shown: str) -> bool:
        """Whether a session cookie is valid and has the local privileges that only `capsa web` grants."""
        cookie, _, signature = shown.partition(_LOCAL_PART)
        if not (signature and self.is_cookie(cookie) and (secret := self._read_local())):
            return False
        return hmac.compare_digest(signature.encode(), _sign(secret, cookie).encode())

    def is_cookie(self, shown: str) -> bool:
        """Whether a session cookie has a valid signature and has not expired."""
        ends, _, signature = shown.partition(_LOCAL_PART)[0].partition(".")
        if not (ends.isascii() and ends.isdecimal() and len(ends) < 20):
            return False
        is_ours = hmac.compare_digest(signature.encode(), _sign(self._read_token(), ends).encode())
        # An expiry time that is too far ahead means that the clock was wrong, and is rejected too.
        return is_ours and 0 < int(ends) - self._clock.now() <= SESSION_SECONDS


def _sign(secret: str, ends: str) -> str:
    return hmac.digest(secret.encode(), f"capsa session until {ends}".encode(), "sha256").hex()
