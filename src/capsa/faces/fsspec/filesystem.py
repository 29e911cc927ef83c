"""A home as a file system of fsspec: `capsa://films/a.txt` is the file of the key `films/a.txt`."""

from __future__ import annotations

import io
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, BinaryIO, TypeAlias

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.spec import AbstractFileSystem
from fsspec.utils import isfilelike

from capsa.api import Client, File
from capsa.api.looking_back import When
from capsa.core.caps import looks_like_cap
from capsa.core.names import SEPARATOR, spellings
from capsa.errors import NotFoundError, RefusedError, UsageError
from capsa.faces.fsspec.new_file import NewFile, NewTextFile

Info: TypeAlias = dict[str, Any]
"""What fsspec wants to know of a file or folder: at least `name`, `size` and `type`."""


class CapsaFileSystem(AbstractFileSystem):  # type: ignore[misc] # fsspec has no types
    """The files of a home. Folders exist as long as something is stored in them.

    Raises `FileNotFoundError`, `FileExistsError` and `PermissionError` as Python's own files do, and otherwise what
    `Client` raises.
    """

    protocol = "capsa"

    def __init__(
        self, home: str | os.PathLike[str] | None = None, passphrase: Any = None, at: When | None = None, **options: Any
    ) -> None:
        """Use a home, as `Client` does; it opens when it is first needed. `options` are those of all file systems.

        With `at`, files are as they were at that time, by a snapshot, and cannot be changed.
        """
        super().__init__(**options)
        self._at = at
        self._make = partial(Client, home, passphrase=passphrase)
        self._home = self._make()

    def close(self) -> None:
        """Let the home go until it is needed again; fsspec keeps its file systems until the program ends."""
        home, self._home = self._home, self._make()
        home.close()

    def to_dict(self, *, include_password: bool = True) -> dict[str, Any]:
        found: dict[str, Any] = super().to_dict(include_password=include_password)
        if not include_password:
            found.pop("passphrase", None)
            found["args"] = found["args"][:1]
        return found

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        stripped = super()._strip_protocol(path)
        return stripped if isinstance(stripped, list) else stripped.lstrip(SEPARATOR)

    # --- listing

    def ls(self, path: str, detail: bool = True, **_: Any) -> list[Any]:
        path = self._strip_protocol(path)
        found = self._below(path, 1)
        if not found and (info := self.info(path))["type"] != "directory":
            found = {path: info}
        return [found[name] if detail else name for name in sorted(found)]

    def find(
        self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **_: Any
    ) -> Any:
        if maxdepth is not None and maxdepth < 1:
            raise ValueError("maxdepth must be at least 1")
        path = self._strip_protocol(path)
        found = self._below(path, maxdepth)
        if path and (withdirs or not found) and self.exists(path):
            found[path] = self.info(path)
        names = sorted(name for name, info in found.items() if withdirs or info["type"] != "directory")
        return {name: found[name] for name in names} if detail else names

    def info(self, path: str, **_: Any) -> Info:
        path = self._strip_protocol(path)
        if not path:
            return _folder(path)
        if (file := self._file(path)) is not None:
            return _info(file)
        with _errors_of_python():
            if next(self._home.ls(path + SEPARATOR, at=self._at), None) is None:
                raise FileNotFoundError(f"Nothing is stored under {path}.")
        return _folder(path)

    def exists(self, path: str, **_: Any) -> bool:
        try:
            self.info(path)
        except FileNotFoundError:  # others are raised: a locked home is no empty one
            return False
        return True

    def modified(self, path: str) -> Any:
        return self.info(path)["mtime"]

    def ukey(self, path: str) -> str:
        """Return a text that is another one as soon as the content is."""
        path = self._strip_protocol(path)
        if (file := self._file(path)) is None:
            raise FileNotFoundError(f"Nothing is stored under {path}.")
        return sha256(file.cap.encode()).hexdigest()

    def checksum(self, path: str) -> int:
        return int(self.ukey(path), 16)

    def _file(self, path: str) -> File | None:
        """Return the file of a key without asking other nodes, as `Client.info` does."""
        forms = spellings(path)
        first = next(self._home.ls(path, at=self._at), None)  # a key comes before all longer ones that begin with it
        return first if first is not None and first.key in forms else None

    def _below(self, path: str, maxdepth: int | None) -> dict[str, Info]:
        """Return the files and folders in a folder, so many levels deep."""
        found: dict[str, Info] = {}
        above = path.count(SEPARATOR) + 1 if path else 0
        for file in self._home.ls(path + SEPARATOR if path else "", at=self._at):
            parts = file.key.split(SEPARATOR)
            deepest = len(parts) if maxdepth is None else above + maxdepth
            for depth in range(above + 1, min(len(parts) - 1, deepest) + 1):
                folder = SEPARATOR.join(parts[:depth])
                found.setdefault(folder, _folder(folder))
            if len(parts) <= deepest:
                found[file.key] = _info(file)
        return found

    # --- reading and writing

    def open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        cache_options: Any = None,
        compression: str | None = None,
        **options: Any,
    ) -> Any:
        if "r" in mode:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        if compression is not None:
            raise ValueError("Write compressed files with fsspec.open(url, mode, compression=...).")
        text = {name: options.pop(name) for name in ("encoding", "errors", "newline") if name in options}
        file = super().open(path, mode.replace("t", "").replace("b", "") + "b", **options)
        return file if "b" in mode else NewTextFile(file, **text)

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        cache_options: Any = None,
        **options: Any,
    ) -> io.BufferedIOBase:
        """Open a file; `options` are `version` for reading, and those of `Client.write` for writing."""
        if looks_like_cap(path):  # it would be shown wherever the path is
            raise UsageError("This is a cap, but a key is needed.", "Read caps with capsa.Client.")
        if mode == "rb":
            return self._open_stored(path, options.get("version"))
        if mode not in {"wb", "xb"}:
            raise ValueError(f"Files are opened to read, write or create them, not with mode {mode!r}.")
        self._check_now(path)
        exclusive = mode == "xb"
        if exclusive:
            self._check_absent(path)

        def store(content: BinaryIO) -> None:
            with _errors_of_python(FileExistsError if exclusive else PermissionError):
                self._home.write(path, content, **{"new_version": not exclusive, **options})

        return NewFile(path, store, autocommit=autocommit)

    def _open_stored(self, path: str, version: str | int | None) -> io.BufferedReader:
        with _errors_of_python():
            file = self._home.open(path, version=version, at=self._at)
        vars(file)["size"] = file.seek(0, io.SEEK_END)  # fsspec, and programs that use it, look there
        file.seek(0)
        return file

    def _check_now(self, path: str) -> None:
        if self._at is not None:
            raise PermissionError(f"{path} is as it was, and cannot be changed. Leave out 'at'.")

    def _check_absent(self, path: str) -> None:
        if self.exists(path):
            raise FileExistsError(f"{path} is stored already.")

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def put_file(
        self, lpath: Any, rpath: str, callback: Any = DEFAULT_CALLBACK, mode: str = "overwrite", **options: Any
    ) -> None:
        """Store a local file, without the temporary one that `open` needs."""
        if os.path.isdir(lpath):  # noqa: PTH112 - fsspec gives a text, or what is like a path
            return
        path = self._strip_protocol(rpath)
        self._check_now(path)
        exclusive = mode == "create"
        if exclusive:
            self._check_absent(path)
        with _errors_of_python(FileExistsError if exclusive else PermissionError):
            options = {"new_version": not exclusive, **options}
            stored = self._home.put(lpath, path, progress=callback.relative_update, **options)
        callback.set_size(stored.size)

    def get_file(
        self, rpath: str, lpath: Any = None, callback: Any = DEFAULT_CALLBACK, outfile: Any = None, **options: Any
    ) -> None:
        """Fetch a file to a path: whole, or not at all, and faster than by reading it."""
        if outfile is not None or isfilelike(lpath) or options or (info := self.info(rpath))["type"] != "file":
            super().get_file(rpath, lpath, callback=callback, outfile=outfile, **options)
            return
        callback.set_size(info["size"])
        target = Path(lpath)
        target.parent.mkdir(parents=True, exist_ok=True)
        with _errors_of_python():
            self._home.get(info["name"], target, at=self._at, overwrite=True, progress=callback.relative_update)

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        """Copy a file; its content is not stored twice."""
        if self.isdir(path1):
            return
        # Not from one to the other: a client's workers, which read what is put, would wait for the client.
        with self.open(path1) as source, self.open(path2, "wb", **options) as target:
            shutil.copyfileobj(source, target, self.blocksize)

    # --- removing

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Remove files, or all that lies in folders; `Client.restore` can bring them back for seven days."""
        if maxdepth is not None:
            for each in self.expand_path(path, recursive=recursive, maxdepth=maxdepth):
                if not self.isdir(each):
                    self._rm(each)
            return
        removed: list[str] = []
        for each in self.expand_path(path):
            if not any(each.startswith(folder + SEPARATOR) for folder in removed[-1:]):
                self._rm(each, recursive=recursive)
                removed.append(each)

    def _rm(self, path: str, *, recursive: bool = False) -> None:
        self._check_now(path)
        with _errors_of_python():
            self._home.remove(self._strip_protocol(path), recursive=recursive)


def _info(file: File) -> Info:
    kind = "directory" if file.kind == "folder" else file.kind
    return {"name": file.key, "size": file.size, "type": kind, "mtime": file.mtime}


def _folder(path: str) -> Info:
    return {"name": path, "size": 0, "type": "directory"}


@contextmanager
def _errors_of_python(refused: type[OSError] = PermissionError) -> Iterator[None]:
    """Raise what programs expect of files; the cause has the hint."""
    try:
        yield
    except NotFoundError as error:
        raise FileNotFoundError(error.message) from error
    except RefusedError as error:
        raise refused(error.message) from error
