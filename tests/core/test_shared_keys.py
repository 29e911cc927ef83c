"""Shared access keys in the catalog: frozen vectors, and what is no key."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.access import AccessKey, Right
from capsa.core.catalog.entries import encode_entry, read_entry
from capsa.core.catalog.view import PathView
from capsa.core.keys import OwnerKeys
from capsa.core.shared_keys import SharedKey, read_key, write_key, write_removal

VECTORS = json.loads((Path(__file__).parents[1] / "vectors" / "shared_keys.json").read_text())
OWNER = OwnerKeys.from_entropy(bytes.fromhex(VECTORS["entropy"]))


def key_of(folder, rights, further_folders=(), **fields):
    return AccessKey(**fields, folders=(folder, *further_folders), rights=frozenset(map(Right, rights)), is_shared=True)


KEY = key_of(**VECTORS["key"])
ENTRY, REMOVAL = (read_entry(bytes.fromhex(VECTORS[name])) for name in ("entry", "removal"))


def test_vectors():
    written = write_key(OWNER, KEY, bytes.fromhex(VECTORS["nonce"]), ENTRY.dot, ENTRY.lamport)
    assert encode_entry(written).hex() == VECTORS["entry"]
    assert encode_entry(write_removal(KEY.id, REMOVAL.dot, REMOVAL.lamport)).hex() == VECTORS["removal"]
    assert read_key(OWNER, ENTRY.key, [ENTRY]) == SharedKey(KEY, is_removed=False)


def test_the_encoding_of_an_imported_key_with_several_folders_matches_its_vector():
    key, nonce = key_of(**VECTORS["imported"]["key"]), bytes.fromhex(VECTORS["nonce"])
    entry = read_entry(bytes.fromhex(VECTORS["imported"]["entry"]))
    assert write_key(OWNER, key, nonce, entry.dot, entry.lamport) == entry
    assert read_key(OWNER, entry.key, [entry]) == SharedKey(key, is_removed=False)


@pytest.mark.parametrize("entries", [[ENTRY, REMOVAL], [REMOVAL, ENTRY], [ENTRY, REMOVAL, ENTRY]])
def test_a_removal_counts_although_the_key_is_newer(entries):
    assert ENTRY.lamport > REMOVAL.lamport
    assert read_key(OWNER, ENTRY.key, entries).is_removed


def test_a_key_is_neither_a_file_nor_in_the_bin():
    assert PathView.of(ENTRY.key, [ENTRY, REMOVAL]) == PathView(ENTRY.key, (), (), ENTRY.lamport)


@pytest.mark.parametrize("name", VECTORS["must_fail"])
def test_a_note_that_is_not_authentic_or_not_understood_is_no_key(name):
    entry = read_entry(bytes.fromhex(VECTORS["must_fail"][name]))
    assert read_key(OWNER, entry.key, [entry]) is None
