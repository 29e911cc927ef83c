"""One person with a computer and a disk, and the ways in which that disk loses data."""

from __future__ import annotations

import asyncio
import os
from contextlib import contextmanager

from capsa import create_home
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import Capsa
from tests.node.network import noise
from tests.stores.targets.parity_files import remove_parity

FILM = noise(300_000)


class Computer(Capsa):
    """The only computer of a network, with a folder `docs` and a disk `usb`."""

    def __init__(self, folder, capsys, copies=1):
        super().__init__(folder / "home", capsys)
        self.docs, self.usb = folder / "docs", folder / "usb"
        self.phrase = create_home(self.home, name="Ann", copies=copies).phrase
        self.usb.mkdir()
        self.docs.mkdir()
        (self.docs / "film").write_bytes(FILM)
        (self.docs / "note").write_text("one")

    def back_up(self, *options):
        assert self("backup", str(self.docs), "--to", str(self.usb), *options)[0] == 0, self.stderr

    def back_up_unplugged(self):
        (self.docs / "note").write_text("a second one")
        with self.unplugged():
            assert self("backup", str(self.docs))[0] == 4

    def last(self, *words):
        code, documents = self(*words)
        return code, documents[-1]

    def text(self, *words):
        """What a person reads, in one line."""
        main(["--home", str(self.home), *words])
        return " ".join(" ".join(self._capsys.readouterr()).split())

    def call(self, work):
        async def connected():
            async with connect_home(self.home, unlock=unlock_with(None)) as connection:
                return await work(connection)

        return asyncio.run(connected())

    @contextmanager
    def unplugged(self):
        away = self.usb.rename(self.usb.with_name("away"))
        yield
        away.rename(self.usb)

    def restored_film(self):
        out = self.docs.with_name("out")
        assert self("get", "docs/film", "-o", str(out))[0] == 0, self.stderr
        return out.read_bytes()


def largest_segment(folder):
    found = (path for path in folder.rglob("*") if path.parent.name == "segments")
    return max(found, key=lambda path: path.stat().st_size)


def rot(folder):
    """Change a byte of the film, but neither the size nor the time of its file."""
    path = largest_segment(folder)
    remove_parity(path)
    before, data = path.stat(), bytearray(path.read_bytes())
    data[len(FILM) // 2] ^= 1
    path.write_bytes(data)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def delete(folder):
    largest_segment(folder).unlink()


def truncate(folder):
    os.truncate(largest_segment(folder), len(FILM) // 2)
