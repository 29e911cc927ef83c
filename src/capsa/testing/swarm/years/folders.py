"""Real source folders for simulated backups, whose contents, times and permissions depend only on the seed."""

from __future__ import annotations

import os
import random
import stat
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from unittest import mock

from capsa.client.scan.attributes import AttributeReader
from capsa.client.scan.sources import Fingerprint
from capsa.core.files.attributes import Account, Attributes
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.years.cluster import LARGE
from capsa.testing.swarm.years.files import draw_content
from capsa.testing.swarm.years.plans import Feature
from capsa.testing.world.sources import START

_NAMES: Final = tuple(f"kanarie {number}" for number in range(5))
_AGE_SECONDS: Final = 600
_MEMORY: Final = Path("/dev/shm")


class Folder:
    """A source folder of one simulated computer, with a record of the files that the user deleted from it."""

    def __init__(self, path: Path, stored_path: str, features: Collection[Feature] = ()) -> None:
        self._features = features
        self.path = path
        self.stored_path = stored_path
        self.deleted = set[str]()
        """The stored paths of the files that the user has deleted from this folder."""
        self.had: dict[str, bytes] = {}
        """The content that this computer last backed up or restored, by stored path."""
        self.stored_at = 0.0
        """The start time of the folder's last complete backup; 0 if the folder was restored since."""

    @property
    def stored_paths(self) -> list[str]:
        """The stored paths of all files that this folder can contain."""
        return [f"{self.stored_path}/{name}" for name in _NAMES]

    def read(self) -> dict[str, bytes]:
        """Return the contents of the folder's files, by stored path."""
        paths = (self.path / name for name in _NAMES)
        return {f"{self.stored_path}/{path.name}": path.read_bytes() for path in paths if path.exists()}

    def change(self, rng: random.Random, now: float) -> None:
        """Delete some files and write others, at a Unix time."""
        is_packed = Feature.PACKED_FILES in self._features
        is_first = is_packed and not self.path.exists()
        modified = now - _AGE_SECONDS * (Feature.OLD_FILES in self._features)
        self.path.mkdir(parents=True, exist_ok=True)
        deleted_share = rng.choice((0.2, 0.4, 0.6)) if is_packed else 0.3
        names = _NAMES
        if Feature.SPARSE_PACKS in self._features and not is_first:
            names, deleted_share = _NAMES[1:], 0.9
        for name in names:
            if (self.path / name).exists() and rng.random() < deleted_share:
                (self.path / name).unlink()
                self.deleted.add(f"{self.stored_path}/{name}")
        for name in rng.sample(names, len(_NAMES) if is_first else rng.randint(1, 2)):
            (self.path / name).write_bytes(_draw_packed(rng) if is_packed else draw_content(rng))
            os.utime(self.path / name, (modified, modified))
            self.deleted.discard(f"{self.stored_path}/{name}")

    def garble(self, rng: random.Random, now: float) -> None:
        """Overwrite all files with random bytes, and set their modification time to `now`."""
        for path in sorted(self.path.iterdir()):
            path.write_bytes(rng.randbytes(path.stat().st_size + 1))
            os.utime(path, (now, now))


def _draw_packed(rng: random.Random) -> bytes:
    return content(rng.randrange(16), rng.choice((700, 18_000, 18_000, 30_000, LARGE)))


@contextmanager
def scratch_folder() -> Iterator[Path]:
    """Yield a temporary folder that serves as `$HOME`, and make file metadata deterministic within the context."""
    with (
        tempfile.TemporaryDirectory(prefix="capsa-", dir=_MEMORY if os.access(_MEMORY, os.W_OK) else None) as folder,
        mock.patch.dict(os.environ, HOME=os.path.realpath(folder)),
        mock.patch.object(Fingerprint, "of", _fingerprint),
        mock.patch.object(AttributeReader, "read", _attributes),
    ):
        yield Path.home()


def _fingerprint(found: os.stat_result, acl: bytes | None = None) -> Fingerprint:
    """Return a deterministic fingerprint of a file, which ignores its inode, its change time and the umask."""
    if stat.S_ISDIR(found.st_mode):
        return Fingerprint(0, int(START) * 10**9, 0, 0, int(START) * 10**9, 0o755)
    return Fingerprint(found.st_size, found.st_mtime_ns, 0, 0, found.st_mtime_ns, 0o644)


def _attributes(reader: AttributeReader, path: str, found: os.stat_result) -> tuple[Fingerprint, bytes]:
    """Give each file the same owner, whichever user runs the world."""
    fingerprint, user = _fingerprint(found), Account(1000, "")
    return fingerprint, Attributes(fingerprint.mode, user, user).encode()
