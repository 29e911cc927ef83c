"""Store the records of warnings and of the owner's decisions: small files in the data directory.

A missing record means that there is nothing to report, so a record that cannot be read must never look like a missing
one. Every `Reading` therefore lists the unreadable records, and no writer replaces one:

- A *damaged* record is renamed to `NAME.damaged` before a new one is written. So backups go on and can record new
  warnings, while the renamed file counts as unreadable until the owner discards it.
- A record that the system refuses to read may be intact, so it is left alone, and the write fails.
- If a warning cannot be written and the work goes on, an empty `NAME.damaged` keeps the health status from being green.

Each kind keeps the file names and the encoding with which it was released. A node of an earlier release may still run
after an upgrade. It reads the same files, and would delete data that a warning protects if they had been moved.

All functions are synchronous, and need no keys.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.core.health.records import DISCARD_ADVICE, UnreadableRecord
from capsa.errors import from_os_error, reason_of
from capsa.platform.durable_files import remove_file, replace_file, retry_while_held, sync_folder
from capsa.platform.files import open_file
from capsa.platform.locks import folder_locked
from capsa.stores.checksums import fails_checksum, remove_checksum, write_checksum
from capsa.stores.ownership import make_folder, open_or_create, write_file
from capsa.suppression import suppress_and_log

_SET_ASIDE: Final = ".damaged"
_DAMAGED: Final = "it is damaged"
_EARLIER_LOST: Final = "it was damaged, or could not be saved"
_SIZE_MAX: Final = 1024**3
"""The size limit of a record in bytes. The largest ones list all files that a backup could not read."""


class Codec[T](Struct, frozen=True):
    """How the records of one kind are encoded."""

    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T | None]
    """Parses a record. It returns None, or raises `ValueError`, if the bytes are not a valid record."""


def as_msgpack[T](kind: type[T]) -> Codec[T]:
    """Return the codec for values of a type in MessagePack."""
    return Codec(msgspec.msgpack.encode, partial(msgspec.msgpack.decode, type=kind))


def as_json[T](kind: type[T], *required: str) -> Codec[T]:
    """Return the codec for a struct in JSON.

    `required` are the fields that carry its warnings. Without that check, a damaged field name would be skipped as
    unknown, and the field's default would say that all is well.
    """

    def decode(data: bytes) -> T | None:
        fields = msgspec.json.decode(data, type=dict[str, msgspec.Raw])
        return msgspec.json.decode(data, type=kind) if all(name in fields for name in required) else None

    return Codec(msgspec.json.encode, decode)


def name_for(text: str) -> str:
    """Return a record name that stands for any text, such as the path of a stored folder."""
    return blake3(text.encode()).hexdigest(16)


class Reading[T](Struct, frozen=True):
    """All records of one kind, as they were found in one pass."""

    records: Mapping[str, T]
    """The readable records, by their names."""
    unreadable: tuple[UnreadableRecord, ...]
    """The records that could not be read. Callers must assume the worst that these could have said."""


class RecordKind[T](Struct, frozen=True):
    """One kind of health record, with methods to read and write its files.

    `capsa.api.health.warnings` lists all kinds.
    """

    subject: str
    """A description of the record for messages to the user, in which it follows the words "the record of"."""
    file: str
    """The file's path within the data directory. If the kind has many records, a final `*` stands for their names."""
    codec: Codec[T]
    precaution: str = ""
    """A sentence that tells the user which actions capsa suspends while such a record is unreadable.

    The code that reads the records must enforce this.
    """
    is_cache: bool = False
    """Whether each write computes the whole record from the catalog. Replacing a damaged one then loses nothing."""
    holds_warnings: bool = True
    """Whether the records hold warnings, rather than decisions of the owner."""

    def parse(self, data: bytes) -> T | None:
        """Return the record in the content of a file; None if the content is damaged."""
        with suppress(ValueError, msgspec.DecodeError, RecursionError):
            return self.codec.decode(data)
        return None

    def read(self, root: Path) -> Reading[T]:
        """Return all records of this kind in a data directory."""
        records, reasons = dict[str, T](), dict[Path, str]()
        try:
            for name in self._list(root):
                path = self._path(root, name)
                try:
                    if (record := self._load(root, path)) is not None:
                        records[name] = record
                except _DamagedError:
                    reasons[path] = _DAMAGED
                except OSError as error:
                    reasons[path] = reason_of(error)
            # These are listed last, so that a record which a writer sets aside meanwhile is seen in one of its places.
            reasons |= {self._path(root, name): _EARLIER_LOST for name in self._list(root, _SET_ASIDE)}
        except OSError as error:
            reasons[(root / self.file).parent] = reason_of(error)
        unreadable = (
            UnreadableRecord(
                self.subject, path.relative_to(root).as_posix(), reason, self.precaution, self.holds_warnings
            )
            for path, reason in reasons.items()
        )
        return Reading(records, tuple(unreadable))

    def get(self, root: Path, name: str = "") -> T | None:
        """Return one record; None if it is missing or unreadable. Use `read` to decide whether data may be deleted."""
        with suppress(OSError, _DamagedError):
            return self._load(root, self._path(root, name))
        return None

    def put(self, root: Path, record: T | None, name: str = "") -> None:
        """Store a record, or remove it if it is None. Raises as `update`."""
        self.update(root, lambda _: record, name)

    def update(self, root: Path, change: Callable[[T | None], T | None], name: str = "") -> T | None:
        """Change a record atomically and durably, one process at a time, and return the result.

        None stands for no record, both as the argument and as the result of `change`, which may be called twice.
        Raises `CapsaError` if the system refuses to read or to write the file.
        """
        path, before = self._path(root, name), None
        # Most calls change nothing, and need not wait for the lock.
        with suppress(OSError, _DamagedError):
            if change(stored := self._load(root, path)) == stored:
                return stored
        with _writing(root, path):
            try:
                before = self._load(root, path)
            except _DamagedError:
                if not self.is_cache:
                    _set_aside(path)
            except OSError as error:
                raise from_os_error(error, f"{path} cannot be read", DISCARD_ADVICE) from None
            if (after := change(before)) is None:
                remove_checksum(root, path)
                _delete(path)
            elif after != before:
                make_folder(path.parent, parents=False)
                content = self.codec.encode(after)
                remove_checksum(root, path)
                write_file(path, content)
                write_checksum(root, path, content)
            return after

    def note_unsaved(self, root: Path, name: str = "") -> None:
        """Report a record as unreadable because a warning could not be written into it. This raises no error.

        The note is an empty file, for which even a full disk usually has space.
        """
        path = self._path(root, name)
        with suppress_and_log(OSError, reason="The disk takes nothing, so only the command can show the warning."):
            os.close(open_or_create(_aside(path)))
            sync_folder(path.parent)

    @contextmanager
    def discarding(self, root: Path) -> Iterator[None]:
        """Rename the unreadable records so that the body can write new ones, and delete them if the body succeeds.

        They count as unreadable until then, even after a crash. Raises `CapsaError` if the system refuses.
        """
        folder = (root / self.file).parent
        with _writing(root, folder):
            for name in self._list(root):
                if self.get(root, name) is None:
                    _set_aside(self._path(root, name))
            names = self._list(root, _SET_ASIDE)
        yield
        with _writing(root, folder):
            for name in names:
                _delete(_aside(self._path(root, name)))

    def _path(self, root: Path, name: str) -> Path:
        return root / self.file.replace("*", name)

    def _list(self, root: Path, suffix: str = "") -> list[str]:
        """List the health records of this kind in a data directory whose file names have this suffix; raises
        `OSError`.
        """
        pattern = root / self.file
        try:
            if not self.file.endswith("*"):
                pattern.with_name(pattern.name + suffix).lstat()
                return [""]
            start = pattern.name.removesuffix("*")
            paths = [path for path in pattern.parent.iterdir() if path.name.startswith(start)]
        except FileNotFoundError:
            return []
        return sorted(path.stem.removeprefix(start) for path in paths if path.suffix == suffix)

    def _load(self, root: Path, path: Path) -> T | None:
        """Return the record in a file; None if there is no file. Raises `_DamagedError` or `OSError`."""
        try:
            status = path.stat()
            # The file type is checked first, because opening a pipe would block.
            if not stat.S_ISREG(status.st_mode):
                raise OSError(errno.EINVAL, "it is not a regular file")
            if status.st_size > _SIZE_MAX:
                raise _DamagedError
            with os.fdopen(retry_while_held(lambda: open_file(path)), "rb") as file:
                data = file.read()
                # While the file is open, no newer version can be given its inode number.
                if fails_checksum(root, path, os.fstat(file.fileno()), data):
                    raise _DamagedError
        except FileNotFoundError:
            return None
        if (record := self.parse(data)) is None:
            raise _DamagedError
        return record


class _DamagedError(Exception):
    """A file was read, but its content is no record, or not the one that was written."""


@contextmanager
def _writing(root: Path, path: Path) -> Iterator[None]:
    """Exclude other writers, with the lock that earlier releases take too, and name `path` in errors."""
    try:
        with folder_locked(root):
            yield
    except OSError as error:
        hint = "Check the free space and the permissions of the data directory."
        raise from_os_error(error, f"{path} cannot be written", hint) from None


def _aside(path: Path) -> Path:
    return path.with_name(path.name + _SET_ASIDE)


def _set_aside(path: Path) -> None:
    _delete(_aside(path))
    replace_file(path, _aside(path))
    # Without this sync, a power loss could keep the next write, but undo the renaming.
    sync_folder(path.parent)


def _delete(path: Path) -> None:
    """Durably delete whatever is in the place of a record."""
    with suppress(FileNotFoundError):
        if stat.S_ISDIR(path.lstat().st_mode):
            shutil.rmtree(path)
        else:
            remove_file(path)
        sync_folder(path.parent)
