"""The data: Linux's source and a generated dump, their changes, and a digest of a folder.

All of it is streamed: the system counts this process's largest memory as that of each command that it starts.
"""

from __future__ import annotations

import lzma
import os
import random
import shutil
import string
import subprocess
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path

from blake3 import blake3

from benchmarks import ground
from benchmarks.processes import FailedError

FOLDERS = ("Documentation", "fs", "include", "kernel", "net")
_CHANGED_SHARE = 0.01
_TABLES = 8
_TABLE_GROWTH = 0.005
_INSERTED_ROWS = 20
_BUFFER_SIZE = 1024 * 1024


def source_tar(archive: Path, cache: Path) -> Path:
    """Return the decompressed archive, which is made once in `cache`."""
    if not (tar := cache / archive.stem).exists():
        if not archive.exists():
            raise FailedError(f"{archive} is missing. Install Debian's linux-source-6.1, or use --source.")
        cache.mkdir(parents=True, exist_ok=True)
        with lzma.open(archive) as packed, (partial := cache / "partial.tar").open("wb") as plain:
            shutil.copyfileobj(packed, plain)
        partial.rename(tar)
    return tar


def source_tree(archive: Path, cache: Path) -> Path:
    """Return the archive's top folder, which is unpacked once in `cache`."""
    tar = source_tar(archive, cache)
    if not (tree := tar.with_suffix("")).exists():
        (partial := cache / "partial").mkdir(exist_ok=True)
        subprocess.run(["tar", "-xf", tar, "-C", partial, "--strip-components=1"], check=True)
        partial.rename(tree)
    return tree


def walk(folder: Path) -> Iterator[Path]:
    """Yield all below a folder, in the order of names, without following links."""
    for path in sorted(folder.iterdir()):
        yield path
        if path.is_dir() and not path.is_symlink():
            yield from walk(path)


def copy_tree(source: Path, folders: Sequence[str], target: Path, share: float, shift: int = 0) -> None:
    """Copy a `share` of the files in these `folders`, with small letters rotated by `shift`.

    Copies with different shifts have no content in common, and compress equally well.
    """
    letters = string.ascii_lowercase.encode()
    rotation = bytes.maketrans(letters, letters[shift:] + letters[:shift])
    rng = random.Random(0)
    for path in (path for name in folders for path in walk(source / name)):
        if (path.is_dir() and not path.is_symlink()) or rng.random() >= share:
            continue
        (copy := target / path.relative_to(source)).parent.mkdir(parents=True, exist_ok=True)
        if path.is_symlink():
            copy.symlink_to(path.readlink())
            continue
        with path.open("rb") as original, copy.open("wb") as file:
            while piece := original.read(_BUFFER_SIZE):
                file.write(piece.translate(rotation))
        shutil.copystat(path, copy)


def note_path(number: int) -> str:
    """Return the path of one of the files of `make_notes`."""
    return f"part{number // 1000:03}/folder{number // 25 % 40:02}/note{number:06}.txt"


def make_notes(folder: Path, count: int) -> None:
    """Write `count` texts of 0.2 to 6 kB, 25 in each folder."""
    rng = random.Random(1)
    words = ["".join(rng.choices("etaoinshrdlu", k=rng.randint(2, 9))) for _ in range(400)]
    text = " ".join(rng.choices(words, k=400_000)).encode()
    for number in range(count):
        path, start = folder / note_path(number), rng.randrange(len(text) - 6000)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"%d\n" % number + text[start : start + rng.randint(200, 6000)])


def make_modules(folder: Path, count: int) -> None:
    """Write `count` excerpts of Python's library, 12 in each folder. Half are below 5 kB, and they average 11 kB."""
    rng = random.Random(0)
    text = b"".join(path.read_bytes() for path in sorted(Path(os.__file__).parent.glob("*.py")))
    for number in range(count):
        size = min(300_000, int(rng.lognormvariate(8.5, 1.3)))
        path, start = folder / f"{number // 500}/{number // 12}/{number}.py", rng.randrange(len(text) - size)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"# %d\n" % number + text[start : start + size])


def change_tree(tree: Path, night: int) -> None:
    """Insert a line into 1 % of the files. The same `night` makes the same changes."""
    rng = random.Random(f"night {night}")
    for path in walk(tree):
        if rng.random() < _CHANGED_SHARE and path.is_file() and not path.is_symlink():
            line = f"/* {rng.getrandbits(128):032x} */\n".encode()
            insert(path, rng.randint(0, path.stat().st_size), line)


def insert(path: Path, offset: int, inserted: bytes) -> None:
    """Insert bytes into a file, in place."""
    with path.open("r+b") as file:
        end = file.seek(0, os.SEEK_END)
        while end > offset:
            start = max(offset, end - _BUFFER_SIZE)
            os.pwrite(file.fileno(), os.pread(file.fileno(), end - start, start), start + len(inserted))
            end = start
        os.pwrite(file.fileno(), inserted, offset)


def copy_start(source: Path, target: Path, size: int) -> None:
    """Copy the first `size` bytes of a file."""
    with source.open("rb") as original, target.open("wb") as file:
        while piece := original.read(min(_BUFFER_SIZE, size - file.tell())):
            file.write(piece)


def dumps(scratch: Path, target: Path, size: int) -> Iterator[int]:
    """Write a dump of about `size` bytes to `target`, then that of each further night; yield the night's number."""
    rng = random.Random(0)
    words = ["".join(rng.choices(string.ascii_lowercase, k=rng.randint(3, 9))) for _ in range(500)]
    ids = count(1)

    def row(table: Path) -> bytes:
        name, city, *note = rng.choices(words, k=6)
        day = f"2026-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}"
        values = f"{next(ids)}, '{name}@example.org', '{city}', '{day}', {rng.random() * 1000:.2f}"
        token = f"{rng.getrandbits(96):024x}"  # with it, zstd leaves three tenths of the dump
        return f"INSERT INTO {table.name} VALUES ({values}, '{token}', '{' '.join(note)}');\n".encode()

    tables = [scratch / f"table{number}" for number in range(_TABLES)]
    for night in count(1):
        for table in tables:
            with table.open("ab") as file:
                end = file.tell() * (1 + _TABLE_GROWTH) or size / _TABLES
                while file.tell() < end:
                    file.write(row(table))
        for table in rng.choices(tables, k=_INSERTED_ROWS if night > 1 else 0):
            with table.open("rb") as file:
                offset = file.seek(rng.randrange(table.stat().st_size)) + len(file.readline())
            insert(table, offset, row(table))
        with target.open("wb") as dump:
            for table in tables:
                with table.open("rb") as file:
                    shutil.copyfileobj(file, dump)
        yield night


def make_media(folder: Path, files: int) -> Path:
    """Make a folder of photos: random bytes, 2 to 4 MB each."""
    folder.mkdir()
    rng = random.Random(0)
    for number in range(files):
        ground.make_file(folder / f"{number:03}.jpg", rng.randint(2_000_000, 4_000_000))
    return folder


def digest(folder: Path) -> bytes:
    """Hash all names and permissions, the targets of links, and the contents and times of files."""
    hasher = blake3()
    for path in walk(folder):
        status = path.lstat()
        hasher.update(repr((str(path.relative_to(folder)), status.st_mode)).encode())
        if path.is_symlink():
            hasher.update(bytes(path.readlink()))
        elif path.is_file():
            hasher.update(ground.digest(path) + str(status.st_mtime_ns).encode())
    return hasher.digest()
