"""One client for each home of a program: fsspec makes a file system for each thread and each set of options."""

from __future__ import annotations

import os
import threading
from pathlib import Path
from typing import Any, ClassVar
from weakref import WeakValueDictionary

from capsa.api import Client
from capsa.api.home.folder import home_folder


class SharedClient:
    """A file system's hold on the client of its home. Only those that give the same passphrase share one."""

    _open: ClassVar[WeakValueDictionary[tuple[Path, Any], Client]] = WeakValueDictionary()
    _lock: ClassVar[threading.Lock] = threading.Lock()

    def __init__(self, home: str | os.PathLike[str] | None, passphrase: Any) -> None:
        self._home = home
        self._passphrase = passphrase
        self._held: tuple[Path, Client] | None = None

    def __call__(self) -> Client:
        """Return the client; a new one if any file system closed it."""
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
        """Close all clients of the home."""
        with self._lock:
            place = home_folder(self._home).resolve() if self._held is None else self._held[0]
            closing = [client for key in list(self._open) if key[0] == place and (client := self._open.pop(key, None))]
            self._held = None
        for client in closing:
            client.close()
