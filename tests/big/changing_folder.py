"""A folder in which files change, move and go, and what it held on each night."""

from __future__ import annotations

import hashlib
import os
import random
import shutil
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import Final, TypeAlias

Seen: TypeAlias = tuple[str, int, int, bytes]
"""What a path was: a file, folder or link, its permissions, its time in nanoseconds, and the digest of its content."""
Held: TypeAlias = dict[bytes, Seen]

_NAMES: Final = (
    b"plain %d.txt",
    b"caf\xe9 %d",
    "caf\u00e9 %d".encode(),
    b"two\nlines %d",
    b"%d ",
)
_FOLDERS: Final = 40


def look(root: Path, known: dict[tuple[int, ...], bytes] | None = None) -> Held:
    """Return all that lies in a folder, and itself. Files that did not change since they were `known` are not read."""
    held: Held = {}
    for path in (root, *root.rglob("*")):
        status = path.lstat()
        kind, time_ns, content = "file", status.st_mtime_ns, b""
        if path.is_symlink():
            kind, time_ns, content = "link", 0, os.fsencode(path.readlink())
        elif path.is_dir():
            kind = "folder"
        else:
            fingerprint = (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)
            content = (known or {}).get(fingerprint) or hashlib.sha256(path.read_bytes()).digest()
            if known is not None:
                known[fingerprint] = content
        held[os.fsencode(path.relative_to(root))] = (kind, stat.S_IMODE(status.st_mode), time_ns, content)
    return held


class ChangingFolder:
    """Begins with so many files. `live` is a day, and `remember` a night."""

    def __init__(self, root: Path, files: int, seed: int = 0) -> None:
        self.root = root
        self._rng = random.Random(seed)
        self._known: dict[tuple[int, ...], bytes] = {}
        self._nights: list[dict[bytes, Seen | None]] = []
        """What changed on each night; None for a path that was gone."""
        self._last: Held = {}
        self._made = 0
        for number in range(_FOLDERS):
            (root / f"{number % 5}" / f"{number}").mkdir(parents=True, exist_ok=True)
        self._make(files)

    @property
    def made(self) -> int:
        """How many files there ever were."""
        return self._made

    def live(self, changes: int) -> None:
        """Change, make, move and remove so many files each, and do what is rarer once."""
        for path in self._some("file", changes):
            path.write_bytes(self._rng.randbytes(self._rng.randrange(3000)))
            self._date(path)
        self._make(2 * changes)
        for path in self._some("file", changes):
            path.rename(self._folder() / f"moved {self._next()}")
        for path in self._some("file", 2 * changes):
            path.unlink()
        for path in (*self._some("file", 1), *self._some("folder", 1)):
            path.chmod(self._rng.choice((0o600, 0o640, 0o755)) | (0o700 if path.is_dir() else 0))
            self._date(path)
        for path in self._some("link", 1):
            path.unlink()
        (self._folder() / f"link {self._next()}").symlink_to(self._rng.choice(("../here", "nowhere", "a b")))
        (self._folder() / f"empty {self._next()}").mkdir()
        for path in self._some("file", 1):  # what was a file is a folder now
            path.unlink()
            path.mkdir()
            self._write(path / "within")
        for path in self._some("folder", 10):
            if path.name.startswith(("empty", "moved", "plain")):  # and the other way round
                shutil.rmtree(path)
                self._write(path)
                break

    def remember(self) -> None:
        """Note what there is tonight."""
        now = look(self.root, self._known)
        changed: dict[bytes, Seen | None] = {path: seen for path, seen in now.items() if self._last.get(path) != seen}
        self._nights.append({**changed, **dict.fromkeys(self._last.keys() - now.keys())})
        self._last = now

    def on_night(self, number: int) -> Held:
        """Return what there was on a night, counted from 0."""
        held: dict[bytes, Seen | None] = {}
        for changed in self._nights[: number + 1]:
            held |= changed
        return {path: seen for path, seen in held.items() if seen is not None}

    def _make(self, files: int) -> None:
        folders = self._all("folder")
        for _ in range(files):
            name = self._rng.choice(_NAMES) % self._next()
            self._write(self._rng.choice(folders) / os.fsdecode(name))

    def _write(self, path: Path) -> None:
        path.write_bytes(self._rng.randbytes(self._rng.randrange(3000)))
        self._date(path)

    def _date(self, path: Path) -> None:
        os.utime(path, ns=(0, self._rng.randrange(10**18, 2 * 10**18)))

    def _next(self) -> int:
        self._made += 1
        return self._made

    def _folder(self) -> Path:
        return self._rng.choice(self._all("folder"))

    def _some(self, kind: str, count: int) -> Sequence[Path]:
        return self._rng.sample(there := self._all(kind), min(count, len(there) // 2))

    def _all(self, kind: str) -> Sequence[Path]:
        there = []
        for folder, folders, files in os.walk(self.root):
            for name in (*folders, *files):
                path = Path(folder, name)
                is_kind = "link" if path.is_symlink() else "folder" if path.is_dir() else "file"
                if is_kind == kind:
                    there.append(path)
        return sorted(there)
