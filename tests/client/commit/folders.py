"""A folder that is stored repeatedly, and a clock that is ahead of its files."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from capsa.api.runtime import SystemClock
from capsa.client.scan.jobs import Job, PutOptions, Stored
from capsa.client.scan.sources import FileSource, Fingerprint, Source
from tests.node.network import Client

LONG_AGO_NS = 1_600_000_000_000_000_123


class Later(SystemClock):
    """Two minutes ahead, so that files which were written just now can be gone by their fingerprints."""

    def now(self) -> float:
        return super().now() + 120


@dataclass
class Folder:
    """Files on disk, and which of them were opened since `opened` was emptied."""

    root: Path
    opened: list[str] = field(default_factory=list)
    device: int = 0
    """How far the number of its file system is from that of the disk: another one was mounted in its place."""

    def write(self, name: str, data: bytes, *, mtime_ns: int = LONG_AGO_NS) -> None:
        """Write a file in place, so that its inode number stays."""
        path = self.root / name
        with path.open("r+b" if path.exists() else "wb") as file:
            file.write(data)
            file.truncate()
        os.utime(path, ns=(0, mtime_ns))

    def job(self, name: str, make: Callable[[Path], Source] = FileSource) -> Job:
        """A file as it is listed."""
        path = self.root / name
        found = path.lstat()
        fingerprint = Fingerprint.of(found)
        fingerprint = replace(fingerprint, device=fingerprint.device + self.device)
        return Job(name, partial(self._open, name, make), found.st_size, fingerprint=fingerprint)

    def _open(self, name: str, make: Callable[[Path], Source]) -> Source:
        self.opened.append(name)
        return make(self.root / name)


async def put(client: Client, jobs: Sequence[Job], wish: PutOptions | None = None) -> list[Stored]:
    return [stored async for stored in client.files.put(jobs, wish or PutOptions())]
