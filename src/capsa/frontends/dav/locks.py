"""WebDAV write locks (RFC 4918, sections 6 and 7). They are kept in memory, and apply only to WebDAV clients."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from typing import Final
from uuid import UUID

from msgspec import Struct

from capsa.core.files.names import folders_of, is_under
from capsa.frontends.dav.requests import DavError
from capsa.runtime import Entropy

LOCKS_MAX: Final = 1000
"""The maximum number of locks that one access key can hold."""
SHARED_MAX: Final = 32
"""The maximum number of shared locks on one resource, including inherited locks. Each listing repeats them all."""
SECONDS_MAX: Final = 3600
"""The maximum time for which a lock lasts without being refreshed, since its client may have crashed."""
_TOKEN_PREFIX: Final = "urn:uuid:"


class Lock(Struct):
    """A lock on a file or a folder."""

    path: str
    principal: str
    """The id of the access key that holds the lock. No other access key can use the lock's token."""
    is_exclusive: bool = True
    is_deep: bool = False
    """Whether the lock also covers everything inside the folder (`Depth: infinity`)."""
    is_folder: bool = False
    owner: str = ""
    """The XML `owner` element with which the client describes itself."""
    token: str = ""
    ends: float = 0.0
    """The time at which the lock expires, in seconds of a monotonic clock."""

    def covers(self, path: str) -> bool:
        return path == self.path or (self.is_deep and (not self.path or is_under(path, self.path)))


class Locks:
    """The table of all clients' WebDAV locks. `now` is a monotonic clock that returns seconds."""

    def __init__(self, now: Callable[[], float], entropy: Entropy) -> None:
        self.now = now
        self._entropy = entropy
        self._by_path: dict[str, list[Lock]] = {}
        self._writing: list[str] = []

    def covering(self, path: str) -> list[Lock]:
        """Return the active locks that apply to a path: its own locks, and the deep locks on its ancestors."""
        if not self._by_path:
            return []
        around = (lock for one in dict.fromkeys(("", *folders_of(path), path)) for lock in self._by_path.get(one, ()))
        return [lock for lock in around if lock.covers(path) and lock.ends > self.now()]

    def _inside(self, path: str) -> list[Lock]:
        return [lock for lock in self._all() if lock.path != path and (not path or is_under(lock.path, path))]

    def _all(self) -> list[Lock]:
        """Return all active locks, and discard the expired locks."""
        now = self.now()
        live = {path: [lock for lock in locks if lock.ends > now] for path, locks in self._by_path.items()}
        self._by_path = {path: locks for path, locks in live.items() if locks}
        return [lock for locks in self._by_path.values() for lock in locks]

    def has_any_ended(self, tokens: Iterable[str]) -> bool:
        """Whether any token has the form of this server's lock tokens, but belongs to no active lock."""
        own = {token for token in tokens if token.startswith(_TOKEN_PREFIX)}
        return bool(own) and not own <= {lock.token for lock in self._all()}

    def acquire(self, lock: Lock, seconds: int) -> None:
        """Register a new lock and assign its token. Raises a 423 error on a conflict, and 507 for too many locks."""
        others = [*self.covering(lock.path), *(self._inside(lock.path) if lock.is_deep else ())]
        if any(lock.is_exclusive or one.is_exclusive for one in others) or any(map(lock.covers, self._writing)):
            raise DavError(423, "This is locked, or being written.", condition="no-conflicting-lock")
        if sum(one.principal == lock.principal for one in self._all()) >= LOCKS_MAX:
            raise DavError(507, f"A key can hold {LOCKS_MAX:,} locks.")
        if max(len(self.covering(path)) for path in {lock.path, *(one.path for one in others)}) >= SHARED_MAX:
            raise DavError(507, f"A file or folder can have {SHARED_MAX} shared locks.")
        lock.token = UUID(bytes=self._entropy.take(16), version=4).urn
        self.refresh(lock, seconds)
        self._by_path.setdefault(lock.path, []).append(lock)

    def refresh(self, lock: Lock, seconds: int) -> None:
        """Make a lock expire the given number of seconds from now. 0 selects the maximum duration."""
        lock.ends = self.now() + min(seconds or SECONDS_MAX, SECONDS_MAX)

    def release(self, lock: Lock) -> None:
        lock.ends = self.now()

    def release_under(self, path: str) -> None:
        """Release the locks on a deleted path and on everything below it."""
        for lock in self._by_path.get(path, ()):
            self.release(lock)
        self.release_inside(path)

    def release_inside(self, path: str) -> None:
        """Release the locks on everything inside a deleted or replaced folder, but not on the folder itself."""
        for lock in self._inside(path):
            self.release(lock)

    def check(self, path: str, principal: str, tokens: Container[str], *, inside: bool = False) -> None:
        """Raise a 423 error unless the client has a token for the locks on a path.

        With `inside`, the locks on all its descendants are checked too.
        """
        for one in {path, *(lock.path for lock in (self._inside(path) if inside else ()))}:
            # If there are several locks, they are shared locks, and the token of any one is enough.
            locks = self.covering(one)
            if locks and not any(lock.token in tokens and lock.principal == principal for lock in locks):
                raise DavError(423, "This is locked by another program.", condition="lock-token-submitted")

    @contextmanager
    def writing(self, path: str) -> Iterator[None]:
        """Refuse new locks on a path while it is being written, since their holders would read outdated content."""
        self._writing.append(path)
        try:
            yield
        finally:
            self._writing.remove(path)
