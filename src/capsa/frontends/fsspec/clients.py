"""Sharing one client per data directory, since fsspec creates a file system for each thread and set of options."""

from __future__ import annotations

import os
import warnings
from pathlib import Path
from typing import Any, ClassVar
from weakref import WeakSet, WeakValueDictionary

from capsa.api import Client
from capsa.api.home.folder import home_folder
from capsa.errors import IncompleteError, IncompleteWarning
from capsa.platform.forks import ProcessLock


class SharedClient:
    """A lazy handle to the `Client` that all file systems with the same data directory and options share."""

    _open: ClassVar[WeakValueDictionary[tuple[Path, Any, bool], Client]] = WeakValueDictionary()
    _handles: ClassVar[WeakSet[SharedClient]] = WeakSet()
    _lock: ClassVar[ProcessLock] = ProcessLock()

    def __init__(self, home: str | os.PathLike[str] | None, passphrase: Any, *, allow_incomplete: bool) -> None:
        self._home = home
        self._passphrase = passphrase
        self._allow_incomplete = allow_incomplete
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
            options = self._passphrase, self._allow_incomplete
            if self._held is None or self._open.get((self._held[0], *options)) is not self._held[1]:
                root = home_folder(self._home)
                place = root.resolve()
                client = Client(
                    root, passphrase=self._passphrase, on_incomplete=_warn if self._allow_incomplete else _refuse
                )
                self._held = place, self._open.setdefault((place, *options), client)
            return self._held[1]

    def close(self) -> None:
        """Close all shared clients of this data directory, whatever their options."""
        with self._lock:
            place = home_folder(self._home).resolve() if self._held is None else self._held[0]
            closing = [client for key in list(self._open) if key[0] == place and (client := self._open.pop(key, None))]
            self._held = None
        for client in closing:
            client.close()


def _warn(error: IncompleteError) -> None:
    warnings.warn(f"{error.message} {error.hint}", IncompleteWarning, stacklevel=3)


def _refuse(error: IncompleteError) -> None:
    error.advice += "To get what can be read, create the file system with allow_incomplete=True."
    raise error
