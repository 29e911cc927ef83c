"""Sharing one client per data directory, since fsspec creates a file system for each thread and set of options."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, ClassVar
from weakref import WeakSet, WeakValueDictionary

from capsa.api import Client
from capsa.api.home.folder import home_folder
from capsa.platform.forks import ProcessLock


class SharedClient:
    """A lazy handle to the `Client` that all file systems with the same data directory and passphrase share."""

    _open: ClassVar[WeakValueDictionary[tuple[Path, Any], Client]] = WeakValueDictionary()
    _handles: ClassVar[WeakSet[SharedClient]] = WeakSet()
    _lock: ClassVar[ProcessLock] = ProcessLock()

    def __init__(self, home: str | os.PathLike[str] | None, passphrase: Any) -> None:
        self._home = home
        self._passphrase = passphrase
        self._held: tuple[Path, Client] | None = None
        with self._lock:
            self._handles.add(self)

    @classmethod
    def passphrases(cls) -> list[Any]:
        """Return the passphrases of all file systems that exist in this process."""
        with cls._lock:
            return [handle._passphrase for handle in cls._handles if handle._passphrase is not None]

    def __call__(self) -> Client:
        """Return the shared client. It is created on first use, and again after any file system has closed it."""
        with self._lock:
            if self._held is None or self._open.get((self._held[0], self._passphrase)) is not self._held[1]:
                root = home_folder(self._home)
                place = root.resolve()
                self._held = (
                    place,
                    self._open.setdefault((place, self._passphrase), Client(root, passphrase=self._passphrase)),
                )
            return self._held[1]

    def close(self) -> None:
        """Close all shared clients of this data directory, whatever their passphrase."""
        with self._lock:
            place = home_folder(self._home).resolve() if self._held is None else self._held[0]
            closing = [client for key in list(self._open) if key[0] == place and (client := self._open.pop(key, None))]
            self._held = None
        for client in closing:
            client.close()
