"""Filling packs: all comes back, and a holder sees no lengths."""

from __future__ import annotations

import random

import pytest
from blake3 import blake3
from msgspec.structs import replace

from capsa.core.encryption import padme
from capsa.core.files.chunks import open_root
from capsa.core.files.packer import Content, PackedTree, Packer, Piece
from capsa.core.files.packs import HEADER_SIZE, extract_piece, unseal_piece
from capsa.core.files.pages import DEFAULT_SHAPE, Kind
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.errors import IntegrityError
from tests.core.files.packed import METADATA, SECRET, SHAPE, add_file, finish, pack_file, read_file, text


def new_packer(seed=0, secret=SECRET, shape=SHAPE):
    return Packer(secret, bytes([seed]) * 32, shape)


def add_chunk(packer, plain):
    return packer.add_chunk(plain, blake3(plain).digest())


@pytest.mark.parametrize("make", [text, bytes, random.Random(0).randbytes], ids=["text", "zeros", "noise"])
@pytest.mark.parametrize("size", [1, 1024, 1025, 5000, 60_000])
def test_a_file_comes_back(make, size):
    content = make(size)
    assert read_file(*pack_file(content), SHAPE) == content


def test_files_that_share_packs_come_back_wherever_a_pack_ends():
    packer, contents = new_packer(), [text(size, size % 256) for size in range(1, 3000, 23)]
    roots = [add_file(packer, content) for content in contents]
    packs = finish(packer)
    assert [read_file(root.cap, packs, SHAPE) for root in roots] == contents
    assert len(packs) < len(roots) / 2


def test_links_and_folders_are_root_pages_alone():
    packer, nothing = new_packer(), blake3().digest()
    contents = [Content(Kind.LINK, 0, nothing, "../sea.txt"), Content(Kind.FOLDER, 0, nothing)]
    roots = [packer.add_root(METADATA, content) for content in contents]
    [pack] = finish(packer).values()
    assert [Content.of(open_root(root.cap, pack)) for root in roots] == [replace(one, entries=[]) for one in contents]


def test_all_packs_have_one_size_but_the_last_which_is_padded():
    _, packs = pack_file(text(50_000))
    *full, last = map(len, packs.values())
    assert set(full) == {SHAPE.pack_size}
    assert last == padme(last) <= SHAPE.pack_size
    assert all(block_id(data) == pack for pack, data in packs.items())


def test_two_different_compressible_files_of_one_size_look_alike():
    """A holder sees the sizes of packs, and bytes that it cannot tell from noise; filler included."""
    seen = []
    for seed, content in enumerate((text(20_000), b"The sea is calm. " * 1000 + bytes(3000))):
        [pack] = pack_file(content, DEFAULT_SHAPE, bytes([seed]) * 32)[1].values()
        assert max(map(pack.count, range(256))) < 2 * len(pack) / 256
        seen.append((pack[0], len(pack)))
    assert seen == [(4, 16 * 1024)] * 2


def test_a_key_opens_no_neighbour():
    packer = new_packer()
    one, other = add_file(packer, text(100, 1)), add_file(packer, text(100, 2))
    [pack] = finish(packer).values()
    with pytest.raises(IntegrityError):
        open_root(replace(other.cap, key=one.key), pack, SHAPE)


def test_equal_pieces_look_different_in_each_pack():
    """Else a holder could find where they begin and end."""
    seen = []
    for packer in (new_packer(1), second := new_packer(2), second):
        piece = add_chunk(packer, text(500))
        [pack] = finish(packer).values()
        seen.append(extract_piece(pack, piece.offset, piece.stored)[1])
    assert len(set(seen)) == 3


def test_a_key_depends_on_the_owner_and_on_the_compressed_bytes():
    plain = text(500)
    compressed = add_chunk(new_packer(), plain)
    assert compressed.stored < len(plain)
    assert compressed.key == add_chunk(new_packer(1), plain).key
    assert compressed.key != add_chunk(new_packer(secret=bytes(32)), plain).key
    assert compressed.key != new_packer().add_content(b"\0" + plain, len(plain), compressed.digest).key


def test_what_does_not_shrink_costs_a_codec_byte_and_a_tag():
    piece = add_chunk(new_packer(), random.Random(0).randbytes(1000))
    assert (piece.offset, piece.stored) == (HEADER_SIZE, 1017)


def test_a_later_version_names_chunks_in_old_packs_and_copies_others_as_they_are():
    content = text(900)
    cap, old = pack_file(content)
    kept, *moved = open_root(cap, old[cap.root], SHAPE).entries
    tree = PackedTree(packer := new_packer(1))
    tree.add(Piece.of(kept))
    for ref in moved:
        inside = unseal_piece(ref.key, Label.SEAL_PACKED_CHUNK, *extract_piece(old[ref.id], ref.offset, ref.stored))
        tree.add(packer.add_content(inside, ref.length, ref.digest))
    root = tree.finish(METADATA, blake3(content).digest())
    new = finish(packer)
    assert moved and {piece.pack.id for piece in tree.take_pieces()} == {*old, *new}
    assert read_file(root.cap, old | new, SHAPE) == content


def test_a_page_cannot_name_a_piece_in_the_open_pack_of_another_packer():
    one, other = new_packer(1), new_packer(2)
    piece = add_chunk(one, text(100))
    assert one.may_name(piece) and not other.may_name(piece)
    one.finish()
    assert other.may_name(piece)


def test_nothing_makes_no_pack():
    assert finish(new_packer()) == {}


def test_a_piece_does_not_show_its_key():
    piece = add_chunk(new_packer(), text(100))
    assert not any(form in repr(piece) + repr(piece.ref()) for form in (piece.key.hex(), repr(piece.key)[2:-1]))
