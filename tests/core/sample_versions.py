"""Numbered versions of a given size."""

from __future__ import annotations

from blake3 import blake3

from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.files.pages import Kind


def version(number, size):
    root = blake3(b"%d" % number).digest()
    dot = Dot(bytes(32), 1, number)
    return VersionEntry(f"{number:07}", dot, 1, Kind.FILE, size, "", 0, root, root, bytes(16), root, 1, 2, 0)
