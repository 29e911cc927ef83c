"""Write and read packed files without a node."""

from __future__ import annotations

from blake3 import blake3

from capsa.core.files.chunker import Chunker
from capsa.core.files.chunks import open_packed_chunk, open_page, open_root
from capsa.core.files.packer import PackedTree, Packer
from capsa.core.files.packs import extract_piece
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.files.tree import Metadata, TreeWalk, WantedPage

SECRET = bytes(range(32))
SHAPE = Shape(chunk_size=1024, fanout=4, inline_max=64, pack_size=4096, cut_size=256)
"""Small, so that a short file has several packs, and a tree of several levels."""
METADATA = Metadata("sea.txt", "text/plain", 1_700_000_000 * 10**9, 0o640)


def text(size, seed=0):
    """Return bytes that shrink to about a half."""
    return blake3(bytes([seed])).hexdigest(size // 2 + 1).encode()[:size]


def add_file(packer, content, metadata=METADATA):
    """Add a file, cut by its content; return its root page."""
    tree = PackedTree(packer)
    for chunk in Chunker(SECRET, packer.shape).cut(content, last=True):
        tree.add(packer.add_chunk(chunk, blake3(chunk).digest()))
    return tree.finish(metadata, blake3(content).digest())


def finish(packer):
    """Return all packs by their ids, in order."""
    packer.finish()
    return {pack.id: bytes(data) for pack, data in packer.take_sealed()}


def pack_file(content, shape=SHAPE, seed=bytes(32), metadata=METADATA):
    """Return the cap and the packs of one file."""
    packer = Packer(SECRET, seed, shape)
    root = add_file(packer, content, metadata)
    packs = finish(packer)
    return root.cap, packs


def read_file(cap, packs, shape=DEFAULT_SHAPE):
    """Return the content of a packed file."""
    root = open_root(cap, packs[cap.root], shape)
    walk, content = TreeWalk(root, shape=shape), root.inline
    while (wanted := walk.next()) is not None:
        entry = wanted.entry
        if isinstance(wanted, WantedPage):
            walk.feed(open_page(entry, packs[entry.id]))
        else:
            content += open_packed_chunk(entry, *extract_piece(packs[entry.id], entry.offset, entry.stored))
    return content
