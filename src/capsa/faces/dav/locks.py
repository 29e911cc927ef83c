"""WsgiDAV's locks, within bounds. They live in memory, and bind only programs that come by WebDAV."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from wsgidav.dav_error import DAVError
from wsgidav.lock_man.lock_manager import LockManager
from wsgidav.lock_man.lock_storage import LockStorageDict

LOCKS_MAX: Final = 1000
"""For each program."""
SECONDS_MAX: Final = 3600
"""After which a lock ends unless it is refreshed: its program may have crashed."""
_OWNER_SIZE_MAX: Final = 2048


def lock_path(key: str) -> str:
    """Return the path by which WsgiDAV knows a key: it cuts no such one short, as it would at `?` or `;`."""
    return "/" + quote(key)


class Locks(LockManager):  # type: ignore[misc]
    """The locks of all keys for programs; a lock's principal is the id of its key."""

    def __init__(self) -> None:
        super().__init__(LockStorageDict())
        self._principals: dict[str, str] = {}
        """By token."""

    def sweep(self) -> None:
        """Forget the locks that have ended: WsgiDAV fails if it finds one while it looks through a folder."""
        self._principals = {token: one for token, one in self._principals.items() if self.get_lock(token)}

    def has_any(self, key: str) -> bool:
        """Whether a key itself is locked."""
        return bool(self._principals and self.is_url_locked(lock_path(key)))

    def release_under(self, key: str) -> None:
        """End the locks on a key that is gone, and on all that lay in it."""
        self.sweep()
        self.remove_all_locks_from_url(lock_path(key), recursive=True)

    def acquire(self, *, timeout: float | None, principal: str, lock_owner: bytes, **lock: Any) -> dict[str, Any]:
        if len(lock_owner) > _OWNER_SIZE_MAX:
            raise DAVError(413, f"The owner of a lock can have {_OWNER_SIZE_MAX:,} bytes.")
        if sum(one == principal for one in self._principals.values()) >= LOCKS_MAX:
            raise DAVError(507, f"A key can hold {LOCKS_MAX:,} locks.")
        made: dict[str, Any] = super().acquire(
            timeout=_bounded(timeout), principal=principal, lock_owner=lock_owner, **lock
        )
        self._principals[made["token"]] = principal
        return made

    def refresh(self, token: str, *, timeout: float | None = None) -> Any:
        return super().refresh(token, timeout=_bounded(timeout))


def _bounded(seconds: float | None) -> float:
    return seconds if seconds is not None and 0 < seconds < SECONDS_MAX else SECONDS_MAX
