"""Move the content of the local disk store into a bucket store, such as the catalog that `recover` fetched."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Final

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, ReleaseNote, parse_stored_part
from capsa.core.ids import BlockId, ClaimId, NodeId, OwnerId
from capsa.core.store.segments import SEGMENT_HEADER_SIZE, RecordKind, decode_segment_header
from capsa.errors import FormatError, IntegrityError
from capsa.stores.commit import Committer, PutBlocks, Request, StoreSigned
from capsa.stores.disk import Disk, DiskFile, file_status
from capsa.stores.index import decode_payload
from capsa.stores.log import segment_name, segment_numbers
from capsa.stores.reader import SegmentReader
from capsa.stores.recovery.startup import open_index, remove_index
from capsa.stores.scan import scan

_INDEX: Final = "store/index.db"
_SEGMENTS: Final = "store/segments"
_RECOVERED_SIZE_MAX: Final = 1024**3
_BATCH_SIZE: Final = 8 * 1024 * 1024


def disk_store_has_files(disk: Disk, owner: OwnerId, node: NodeId) -> bool:
    """Whether the local disk store contains more than `capsa recover` leaves there.

    Recovery leaves only the claims and the catalog pages of the owner's computers.
    """
    if file_status(disk, _INDEX) is None:
        return False
    open_index(disk, _INDEX).close()
    with closing(SegmentReader(disk, _SEGMENTS, disk.database(_INDEX, durable=False))) as reader:
        if reader.index.stats(owner).claims or reader.index.stats(None).size_bytes > _RECOVERED_SIZE_MAX:
            return True
        for signed in map(reader.part, reader.index.parts(owner)):
            part = parse_stored_part(signed)
            if part.home == node and not part.is_of_pages and reader.index.claimed(part.ids):
                return True
    return False


def migrate_disk_store(disk: Disk, committer: Committer) -> None:
    """Copy the disk store's blocks, claims and releases to another store, and delete each segment file afterwards.

    Calling this again continues an interrupted move.
    """
    remove_index(disk, _INDEX)
    with suppress(FileNotFoundError):
        disk.remove("store/reserve")
    for number in segment_numbers(disk, _SEGMENTS):
        name = segment_name(_SEGMENTS, number)
        # A segment with a damaged header cannot be copied, so its file is kept.
        with suppress(FormatError), closing(disk.open(name)) as file:
            for requests in batched(_requests(file), size_max=_BATCH_SIZE, size=lambda request: request.size):
                for error in filter(None, committer.commit(requests)):
                    raise error
            disk.remove(name)


def _requests(file: DiskFile) -> Iterator[Request]:
    for found in scan(file, decode_segment_header(file.read(0, SEGMENT_HEADER_SIZE)), SEGMENT_HEADER_SIZE):
        if found.intact and found.header.kind is RecordKind.BLOCK:
            yield PutBlocks(ClaimId(found.header.claim), [(BlockId(found.header.id), found.payload)])
        elif found.intact:
            with suppress(IntegrityError):
                if isinstance(value := decode_payload(found.header, found.payload), ClaimPart | ReleaseNote):
                    yield StoreSigned(value)
