"""Files that grow while they are read: stored as they were at one moment, or not at all."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from capsa.client.encode.sealer import FileSealer, SealedFile, SealOptions, SecondReading, seal_small
from capsa.client.scan.sources import FileSource
from capsa.errors import ChangedError
from tests.client.encode.sealing import sealed_blocks
from tests.node.network import SMALL, noise

MANNER = SealOptions(bytes(32), "app.log", 2_000_000_000 * 10**9, SMALL)


def append(path: Path) -> None:
    with path.open("ab") as file:
        file.write(b"a line more\n")


def rewrite(path: Path) -> None:
    """As a database does that grows: bytes that were read are others by now."""
    with path.open("r+b") as file:
        file.write(b"another head")
    append(path)


def cut(path: Path) -> None:
    """As when a log is emptied, and written to again."""
    path.write_bytes(b"")
    path.write_bytes(noise(100_000, "other"))


def seal(path: Path, meanwhile: Callable[[Path], None]) -> SealedFile:
    """Seal a file to which something happens each time that some of it was read."""
    with closing(FileSource(path)) as source:
        sealer = FileSealer(source, MANNER)
        for _ in sealed_blocks(sealer):
            meanwhile(path)
        assert source.growing
        while sealer.prove():
            meanwhile(path)
        return sealer.finish()


@pytest.mark.parametrize("size", [SMALL.chunk_size * 3, SMALL.chunk_size * 9 + 5])
def test_what_only_grew_is_stored_up_to_its_size_at_the_beginning(tmp_path: Path, size: int) -> None:
    path = tmp_path / "app.log"
    path.write_bytes(noise(size))
    sealed = seal(path, append)
    assert (sealed.size, sealed.growing, sealed.fingerprint) == (size, True, None)
    (tmp_path / "then").write_bytes(noise(size))
    with closing(FileSource(tmp_path / "then")) as source:
        sealer = FileSealer(source, MANNER)
        list(sealed_blocks(sealer))
        still = sealer.finish()
    assert (still.digest, still.growing) == (sealed.digest, False)


@pytest.mark.parametrize("change", [rewrite, cut])
def test_what_was_also_changed_has_changed(tmp_path: Path, change: Callable[[Path], None]) -> None:
    path = tmp_path / "app.db"
    path.write_bytes(noise(SMALL.chunk_size * 9))
    with pytest.raises(ChangedError):
        seal(path, change)


def test_a_small_file_may_grow_too(tmp_path: Path) -> None:
    path = tmp_path / "app.log"
    path.write_bytes(b"a line\n")
    with closing(FileSource(path)) as source:
        append(path)
        sealed = seal_small(source, 7, MANNER)
    assert (sealed.size, sealed.growing) == (7, True)


def test_fewer_bytes_the_second_time_are_a_change(tmp_path: Path) -> None:
    path = tmp_path / "app.log"
    path.write_bytes(b"a line\n")
    with closing(FileSource(path)) as source, pytest.raises(ChangedError):
        SecondReading(source, 8, bytes(32)).step()
