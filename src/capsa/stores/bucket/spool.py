"""The spool: the local folder in which a bucket store's segment files wait for their upload.

After the upload, a segment's summary in the object table stands in for the file. The segment store can therefore write,
recover and read claims as on any disk. All calls are synchronous, as in every `Disk`.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NoReturn

from capsa.core.ids import Buffer
from capsa.core.store.segments import RECORD_HEADER_SIZE, SegmentHeader, encode_record_header, encode_segment_header
from capsa.stores.bucket.base import FOLDER
from capsa.stores.bucket.table import ObjectTable, StoredObject
from capsa.stores.disk import Disk, DiskFile, FileStatus, file_status
from capsa.stores.log import segment_name, segment_number, segment_numbers
from capsa.stores.scan import FoundRecord, SummarisedFile

SPOOL: Final = f"{FOLDER}/segments"


class SpoolDisk:
    """A `Disk` that presents uploaded objects as read-only segment files, next to those that await their upload."""

    def __init__(self, disk: Disk, table: ObjectTable) -> None:
        self._disk = disk
        self._table = table
        self.spooled = frozenset[int]()
        """The numbers of the local segment files that await upload.

        The disk thread sets this; any thread may read it.
        """
        self.make_folder, self.sync_folder, self.rename = disk.make_folder, disk.sync_folder, disk.rename
        self.remove, self.space, self.database = disk.remove, disk.space, disk.database

    def sweep(self) -> None:
        """Delete the local segment files that are in the bucket now, and refresh the set of files that await upload.

        Call this in the disk thread.
        """
        files = frozenset(segment_numbers(self._disk, SPOOL))
        self.spooled = frozenset(number for number in files if self._table.find(number) is None)
        for number in files - self.spooled:
            try:
                self._disk.remove(segment_name(SPOOL, number))
            # A file that is still open elsewhere is left to the next sweep.
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.EBUSY):
                    raise

    def open(self, name: str, *, create: bool = False) -> DiskFile:
        if (number := _number_of(name)) is None:
            return self._disk.open(name, create=create)
        if create:
            if self._table.find(number) is not None:
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST))
            self.spooled |= {number}
            return self._disk.open(name, create=True)
        if number in self.spooled:
            # The file is gone if its upload has just finished. The object table then has the segment.
            with suppress(FileNotFoundError):
                return self._disk.open(name)
        stored = self._table.find(number)
        return self._disk.open(name) if stored is None else _Summary(self._table, stored)

    def names(self, folder: str) -> list[str]:
        names = self._disk.names(folder)
        if folder != SPOOL:
            return names
        return sorted({*names, *(segment_name("", number)[1:] for number in self._table.numbers())})

    def file_status(self, name: str) -> FileStatus | None:
        status = file_status(self._disk, name)
        if status is None and (number := _number_of(name)) and (stored := self._table.find(number)):
            return FileStatus(stored.name, stored.name.segment_size)
        return status


def _number_of(name: str) -> int | None:
    folder, _, last = name.rpartition("/")
    return segment_number(last) if folder == SPOOL else None


class _Summary(SummarisedFile):
    """A read-only stand-in for a segment file that was uploaded to the bucket, served from locally kept metadata.

    Each read returns one header or one payload. The payload of a block reads as empty.
    """

    def __init__(self, table: ObjectTable, stored: StoredObject) -> None:
        self._table = table
        self._size = stored.name.segment_size
        self._header = SegmentHeader(stored.number, stored.secret)

    def records(self, start: int) -> Iterator[FoundRecord]:
        for one in self._table.records(self._header.number, start):
            yield FoundRecord(one.offset, one.header, one.payload, intact=one.is_block or one.matches(one.payload))

    def read(self, offset: int, size: int) -> bytes:
        if not offset:
            return encode_segment_header(self._header)[:size]
        for record in reversed(self._table.records(self._header.number, offset - RECORD_HEADER_SIZE, offset + 1)):
            if offset == record.offset:
                return encode_record_header(self._header, offset, record.header)[:size]
            if offset == record.start:
                return record.payload[:size]
        return b""

    read_once = read

    def size(self) -> int:
        return self._size

    def write(self, offset: int, buffers: Sequence[Buffer]) -> NoReturn:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    def truncate(self, size: int) -> NoReturn:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    allocate = truncate

    def sync(self) -> None: ...

    def forget(self, start: int, stop: int) -> None: ...

    def close(self) -> None: ...
