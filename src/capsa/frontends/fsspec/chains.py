"""Make fsspec's chained file systems, such as `simplecache::capsa://`, keep the guarantees of capsa's own.

These file systems keep a copy of capsa's options, the caches read and write local files of their own, and an archive
never closes its file. fsspec offers the inner file system no hook for any of these, so importing this module extends
fsspec's classes. The extensions change nothing for a file system that does not use capsa.
"""

from __future__ import annotations

import os
import shutil
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from operator import is_
from pathlib import Path
from secrets import token_hex
from typing import Any, Final, NoReturn

from fsspec.core import OpenFile
from fsspec.implementations import cached
from fsspec.implementations.zip import ZipFileSystem
from fsspec.spec import AbstractFileSystem

from capsa.frontends.fsspec.clients import SharedClient
from capsa.frontends.fsspec.closing import USE_WITH, Closer, CloseWatcher, still_open, warn_unclosed
from capsa.frontends.fsspec.open_files import read_slice
from capsa.platform.status import path_exists

PROTOCOL: Final = "capsa"
_CLOSE_ARCHIVE: Final = (
    "Call close() on the ZipFileSystem. If you have opened a file with fsspec.open, that is the result's attribute fs."
)


class CachedNewFile(cached.LocalTempFile):  # type: ignore[misc] # fsspec has no types
    """The local file in which a cache collects a file for capsa.

    Like `NewFile`, it is stored only if the program finishes it. Until then it is in a folder of its own, so that the
    cache never returns an unfinished file either.
    """

    closed = True
    """The state of a file that could not be opened."""
    unclosed_hint = USE_WITH

    def __init__(self, fs: Any, path: str, fn: str, mode: str = "wb", *args: Any, **options: Any) -> None:
        """Start a file for the stored path `path`, which the cache `fs` keeps in the local file `fn`."""
        if "x" in mode and fs.exists(path):
            raise FileExistsError(f"{path} is stored already.")
        self._watcher = CloseWatcher()
        self._process = os.getpid()
        self._cached = Path(fn)
        self.is_discarded = False
        self._draft_folder = self._cached.with_name(f"unfinished-{token_hex(8)}")
        self._draft_folder.mkdir()
        # The draft has the final name, because gzip writes the name of its file into the content.
        draft = self._draft_folder / self._cached.name
        if ("a" in mode or "r" in mode) and path_exists(self._cached):
            shutil.copyfile(self._cached, draft)
        super().__init__(fs, path, str(draft), mode, *args, **options)

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"{self.path} is open for writing, and cannot be pickled.")

    def close(self) -> None:
        if self.closed:
            return
        closer = self._watcher.closer()
        if closer is Closer.FAILED_BLOCK:
            self.discard()
        elif closer is Closer.PROGRAM:
            self.fh.close()
            Path(self.name).replace(self._cached)
            self._draft_folder.rmdir()
            self.fn = str(self._cached)
            super().close()

    def _dealloc_warn(self, wrapper: object) -> None:
        self._watcher.note_dropped_wrapper()

    def commit(self) -> None:
        if not self.closed:
            self.discard()
            raise still_open(self.path)
        if not self.is_discarded:
            super().commit()

    def discard(self) -> None:
        self.closed = self.is_discarded = True
        # Closing writes the buffer, which fails again on a full disk.
        with suppress(OSError):
            self.fh.close()
        Path(self.fn).unlink(missing_ok=True)
        shutil.rmtree(self._draft_folder, ignore_errors=True)

    def __del__(self) -> None:
        if not self.closed and self._process == os.getpid():
            self.discard()
            warn_unclosed(self.path, self.unclosed_hint)


def _ends_in_capsa(fs: Any) -> bool:
    """Whether a file system is capsa's, or passes its calls on to capsa's."""
    while isinstance(fs, AbstractFileSystem):
        if type(fs).protocol == PROTOCOL:
            return True
        fs = object.__getattribute__(fs, "__dict__").get("fs")
    return False


def _without_passphrase(fs: Any, options: Any) -> Any:
    """Return the arguments of a file system without capsa's passphrase, however deeply it is nested in them."""
    passphrases = SharedClient.passphrases()

    def cleaned(part: Any, *, is_for_capsa: bool) -> Any:
        if isinstance(part, dict):
            kept = {
                name: cleaned(value, is_for_capsa=is_for_capsa or name == PROTOCOL)
                for name, value in part.items()
                if name != "passphrase" or not (is_for_capsa or value in passphrases)
            }
            is_same = len(kept) == len(part) and all(kept[name] is part[name] for name in kept)
            return part if is_same else kept
        if type(part) in (list, tuple):
            items = [cleaned(one, is_for_capsa=is_for_capsa) for one in part]
            return part if all(map(is_, items, part, strict=True)) else type(part)(items)
        return part

    return cleaned(options, is_for_capsa=_ends_in_capsa(fs))


def _extends(owner: type, name: str) -> Callable[[Callable[..., Any]], None]:
    """Return a decorator that replaces a method of fsspec by a function, whose first argument is the original."""

    def extend(function: Callable[..., Any]) -> None:
        original = getattr(owner, name)

        @wraps(original)
        def method(*args: Any, **options: Any) -> Any:
            return function(original, *args, **options)

        setattr(owner, name, method)

    return extend


@_extends(AbstractFileSystem, "__reduce__")
def _pickle(original: Any, fs: Any, /) -> Any:
    return _without_passphrase(fs, original(fs))


@_extends(AbstractFileSystem, "to_dict")
def _to_dict(original: Any, fs: Any, /, **options: Any) -> Any:
    return _without_passphrase(fs, original(fs, **options))


@_extends(ZipFileSystem, "close")
def _close_archive(original: Any, archive: Any, /) -> None:
    if archive.mode == "r" or not (isinstance(archive.of, OpenFile) and _ends_in_capsa(archive.of.fs)):
        original(archive)
        return
    for file in archive.of.fobjects[:1]:
        file.unclosed_hint = _CLOSE_ARCHIVE
    original(archive)
    # Before 2027, fsspec leaves its file to a finalizer. The file itself notices if this call comes from one.
    archive.of.close()


@_extends(cached.LocalTempFile, "__new__")
def _new_cached_file(original: Any, kind: type, /, fs: Any = None, *_args: Any, **_options: Any) -> Any:
    return original(CachedNewFile if kind is cached.LocalTempFile and _ends_in_capsa(fs) else kind)


@_extends(cached.WholeFileCacheFileSystem, "commit_many")
def _commit_many(original: Any, cache: Any, /, open_files: Any) -> None:
    if not _ends_in_capsa(cache):
        original(cache, open_files)
        return
    # fsspec would store the files before it closes them, and even after an exception.
    for file in open_files:
        file.close()


@_extends(cached.WriteCachedTransaction, "complete")
def _complete_transaction(original: Any, transaction: Any, /, commit: bool = True) -> None:
    if not _ends_in_capsa(transaction.fs):
        original(transaction, commit)
        return
    unclosed = [file.path for file in transaction.files if not file.closed]
    if unclosed or not commit:
        for file in transaction.files:
            file.discard()
    transaction.files = deque(file for file in transaction.files if not file.is_discarded)
    original(transaction, commit and not unclosed)
    if commit and unclosed:
        raise still_open(unclosed[0])


@_extends(cached.CachingFileSystem, "cat_file")
def _cat_file(original: Any, cache: Any, /, *args: Any, **options: Any) -> Any:
    return (read_slice if _ends_in_capsa(cache) else original)(cache, *args, **options)


@_extends(cached.SimpleCacheFileSystem, "cat_ranges")
def _cat_ranges(original: Any, cache: Any, /, *args: Any, **options: Any) -> Any:
    # The general method calls `cat_file` for each range.
    return (AbstractFileSystem.cat_ranges if _ends_in_capsa(cache) else original)(cache, *args, **options)
