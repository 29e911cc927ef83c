"""Read what is durably on all disks, without asking the nodes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from capsa.core.store.segments import SEGMENT_HEADER_SIZE, RecordKind, decode_segment_header
from capsa.errors import FormatError
from capsa.stores.scan import FoundRecord, scan
from capsa.testing.world.bucket import SimBucket
from capsa.testing.world.changes import Content
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.world import Host

_SEGMENTS: Final = "store/segments/"
_KINDS: Final = (RecordKind.BLOCK, RecordKind.CLAIM)


class _Synced:
    """A `ReadableFile` of the synced bytes of a file."""

    def __init__(self, content: Content) -> None:
        self._content = content

    def size(self) -> int:
        return len(self._content)

    def read(self, offset: int, size: int) -> bytes:
        return self._content.read(offset, size)


@dataclass(slots=True)
class _Segment:
    """How far a segment was read, and the ids of the intact blocks and claim parts in it."""

    file: int
    end: int = SEGMENT_HEADER_SIZE
    ids: set[bytes] = field(default_factory=set)


class DiskRecords:
    """Reads which blocks and claim parts are durably stored on simulated disks.

    Segments only grow, so each scan continues where the last one ended.
    """

    def __init__(self) -> None:
        self._known: dict[str, tuple[SimDisk, dict[str, _Segment]]] = {}
        self.payloads: dict[bytes, bytes] = {}
        """The payload of every record that was ever found on a disk, by the record's id."""
        self.buckets: dict[str, SimBucket] = {}
        """The buckets of the hosts that keep their segments in one."""
        self._objects: dict[bytes, set[bytes]] = {}

    def records(self, host: Host) -> set[bytes]:
        """Return the ids of all intact blocks and claim parts."""
        disk, known = self._known.get(host.name, (host.disk, {}))
        # A new disk object means that the power has failed, which may have truncated segments.
        if disk is not host.disk:
            known = {}
        files = host.disk.disk_state.synced
        segments: dict[str, _Segment] = {}
        for name, file in files.names.items():
            if name.startswith(_SEGMENTS) and not name.endswith("/"):
                segment = known.get(name)
                segments[name] = segment if segment is not None and segment.file == file else _Segment(file)
                self.payloads |= _continue_scan(segments[name], files.content(file))
        self._known[host.name] = host.disk, segments
        return self.in_objects(self._objects_of(host)).union(*(segment.ids for segment in segments.values()))

    def in_objects(self, objects: Mapping[str, bytes]) -> set[bytes]:
        """Return the ids of the intact records in the objects of a bucket, or in the files of a drive."""
        for data in objects.values():
            if data not in self._objects:
                content, segment = Content(), _Segment(0)
                content.mutable().extend(data)
                self.payloads |= _continue_scan(segment, content)
                self._objects[data] = segment.ids
        return set[bytes]().union(*(self._objects[data] for data in objects.values()))

    def _objects_of(self, host: Host) -> dict[str, bytes]:
        return self.buckets[host.name].objects if host.name in self.buckets else {}

    def rot(self, host: Host, record: bytes) -> None:
        """Flip a bit in each copy of a record on a host's disk and in its bucket."""
        payload, objects = self.payloads[record], self._objects_of(host)
        middle = len(payload) // 2
        for name in host.disk.names(_SEGMENTS.rstrip("/")):
            while (offset := host.disk.content(_SEGMENTS + name).find(payload)) >= 0:
                host.disk.rot(_SEGMENTS + name, offset + middle)
        rotten = payload[:middle] + bytes([payload[middle] ^ 1]) + payload[middle + 1 :]
        objects.update({name: data.replace(payload, rotten) for name, data in objects.items()})
        self.forget(host)

    def forget(self, host: Host) -> None:
        """Discard the cached scan of a host's disk, because its bytes have changed in place."""
        self._known.pop(host.name, None)

    def holders(self, record: bytes, hosts: Iterable[Host]) -> list[str]:
        """Return the names of the hosts that have an intact copy of a record."""
        return [host.name for host in hosts if record in self.records(host)]


def cached_records(host: Host) -> set[bytes]:
    """Return the ids of the intact blocks and claim parts that a simulated host can read, even if they are not
    durable.
    """
    ids = set[bytes]()
    for name, data in host.disk.contents().items():
        if name.startswith(_SEGMENTS):
            content = Content()
            content.mutable().extend(data)
            _continue_scan(_Segment(0, ids=ids), content)
    return ids


def record_at(disk: SimDisk, name: str, offset: int) -> FoundRecord | None:
    """Return the record of a segment file that includes a byte, if any does."""
    files = disk.disk_state.synced
    content = files.content(files.names[name]) if name in files.names else Content()
    try:
        header = decode_segment_header(content.read(0, SEGMENT_HEADER_SIZE))
    except FormatError:
        return None
    records = scan(_Synced(content), header, SEGMENT_HEADER_SIZE)
    return next((found for found in records if found.offset <= offset < found.end), None)


def _continue_scan(segment: _Segment, content: Content) -> dict[bytes, bytes]:
    """Continue scanning a segment, record the ids of its new intact records, and return their payloads by id."""
    try:
        header = decode_segment_header(content.read(0, SEGMENT_HEADER_SIZE))
    except FormatError:
        return {}
    whole, payloads = True, dict[bytes, bytes]()
    for found in scan(_Synced(content), header, segment.end):
        whole = whole and found.intact
        # A torn tail is truncated and overwritten when the node restarts, so it must be scanned again.
        if whole:
            segment.end = found.end
        if found.intact and found.header.kind in _KINDS:
            payloads[found.header.id] = found.payload
    segment.ids.update(payloads)
    return payloads
