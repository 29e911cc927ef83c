"""HTTP authentication: the API token for programs, and one-time sign-in codes and session cookies for browsers."""

from __future__ import annotations

import hmac
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from capsa.api.web.endpoint import LOCAL_MARK, new_code
from capsa.runtime import Clock, Entropy

SESSION_SECONDS: Final = 30 * 86400
CODE_SECONDS: Final = 600
_CODES_MAX: Final = 100
_LOCAL_PART: Final = "~"


@dataclass(frozen=True, slots=True)
class Session:
    """The login of one browser. Neither half is of any use without the other.

    A cookie alone cannot be the login, because browsers send it to the servers on all ports of a host.
    """

    key: str = field(repr=False)
    """A random string that the web UI keeps in the browser's storage, which belongs to one port."""
    cookie: str = field(repr=False)
    """The value of the cookie. It does not reveal the key."""

    @property
    def path(self) -> str:
        """Return the URL path below which the browser uses the API. It sends the cookie nowhere else."""
        return f"/session/{self.key}/"


SESSION_PATH: Final = re.compile(r"/session/(?P<key>[0-9a-f]+)(?P<path>/api/.*)", re.DOTALL)
"""The URL path of a request that a browser makes in a session."""


class Logins:
    """Issues and verifies one-time sign-in codes and sessions, and verifies the API token.

    A session's cookie consists of its expiry time, and a signature of that time and the session's key with the API
    token. So it survives restarts of the node, and becomes invalid when the token changes. A local cookie, which allows
    access to this computer's folders, is also signed with the local secret, so that a program with only the token
    cannot forge it.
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

    def use_code(self, code: str) -> Session | None:
        """Exchange a sign-in code for a session; return None if the code is unknown, used or expired."""
        session = self.make_session(local=code.startswith(LOCAL_MARK)) if self.is_code(code) else None
        self._codes.pop(code, None)
        return session

    def make_session(self, *, local: bool = False, key: str = "") -> Session:
        """Return a session that is valid for `SESSION_SECONDS`.

        `local` adds access to this computer's folders. `key` is for a browser that already has a session's key.
        """
        key = key or new_code(self._entropy)
        ends = str(int(self._clock.now()) + SESSION_SECONDS)
        cookie = f"{ends}.{_sign(self._read_token(), key, ends)}"
        return Session(key, f"{cookie}{_LOCAL_PART}{_sign(self._read_local(), key, cookie)}" if local else cookie)

    def is_local(self, shown: Session) -> bool:
        """Whether a session is valid and has the local privileges that only `capsa web` grants."""
        cookie, _, signature = shown.cookie.partition(_LOCAL_PART)
        if not (signature and self.is_session(shown) and (secret := self._read_local())):
            return False
        return hmac.compare_digest(signature.encode(), _sign(secret, shown.key, cookie).encode())

    def is_session(self, shown: Session) -> bool:
        """Whether a session's cookie has a valid signature for its key, and has not expired."""
        ends, _, signature = shown.cookie.partition(_LOCAL_PART)[0].partition(".")
        if not (ends.isascii() and ends.isdecimal() and len(ends) < 20):
            return False
        is_ours = hmac.compare_digest(signature.encode(), _sign(self._read_token(), shown.key, ends).encode())
        # An expiry time that is too far ahead means that the clock was wrong, and is rejected too.
        return is_ours and 0 < int(ends) - self._clock.now() <= SESSION_SECONDS


def _sign(secret: str, key: str, ends: str) -> str:
    return hmac.digest(secret.encode(), f"capsa session {key} until {ends}".encode(), "sha256").hex()
