"""How the catalog stores shared access keys, which are valid on all of the owner's hosts.

A key and its removal are two notes at the key's path (`capsa.core.catalog.notes`). Notes are never deleted, and no
release lists, copies, moves or restores them, so nothing can undo a removal. The key is encrypted and bound to its
path, because a file's attributes are notes too: neither can they pose as a key, nor does a copied note reveal one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from capsa.core.access import AccessKey, Right, join_folders, split_folders
from capsa.core.catalog.entries import Count, Dot, RemovalEntry, StoredEntry
from capsa.core.catalog.notes import make_note
from capsa.core.catalog.removals import notes_in
from capsa.core.encoding import decode, encode, without_added
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.errors import FormatError

FOLDER: Final = ".capsa-access/"
NONCE_SIZE: Final = 12
_KEY_MARK: Final = b"akey"
_REMOVAL_MARK: Final = b"arem"
_RECORD_SIZE_MAX: Final = 8192


class _Record(Struct, frozen=True, array_like=True):
    """The stored fields of an `AccessKey`. A reader refuses fields that it does not know, which may be restrictions."""

    name: str
    secret: str
    folder: str
    """The first of the key's folders; empty for all folders."""
    rights: tuple[Right, ...]
    created: Count
    expires: Count
    longest_lock: Count
    further_folders: tuple[str, ...] = ()

    def __repr__(self) -> str:
        return "_Record()"


class SharedKey(Struct, frozen=True):
    """A shared access key, as the catalog has it."""

    key: AccessKey
    is_removed: bool


def write_key(owner: OwnerKeys, key: AccessKey, nonce: bytes, dot: Dot, lamport: int) -> RemovalEntry:
    """Return the catalog entry that adds a shared access key. The nonce must be random."""
    rights = tuple(sorted(key.rights))
    first, further = split_folders(key.folders)
    record = _Record(key.name, key.secret, first, rights, key.created, key.expires, key.longest_lock, further)
    sealed = nonce + _cipher(owner).encrypt(nonce, encode(without_added(record, 1)), _aad(key.id))
    return make_note(FOLDER + key.id, _KEY_MARK, sealed, dot, lamport)


def write_removal(identifier: str, dot: Dot, lamport: int) -> RemovalEntry:
    """Return the catalog entry that removes a shared access key for ever."""
    return make_note(FOLDER + identifier, _REMOVAL_MARK, b"", dot, lamport)


def read_key(owner: OwnerKeys, path: str, entries: Iterable[StoredEntry]) -> SharedKey | None:
    """Return the shared access key that a path's entries describe; None if they contain no authentic key.

    A removal counts whatever its Lamport time is.
    """
    notes, identifier = notes_in(entries), path.removeprefix(FOLDER)
    is_removed = any(note.mark == _REMOVAL_MARK for note in notes)
    for note in notes:
        if note.mark == _KEY_MARK and (key := _open(owner, identifier, note.content)) is not None:
            return SharedKey(key, is_removed)
    return None


def _open(owner: OwnerKeys, identifier: str, sealed: bytes) -> AccessKey | None:
    try:
        plain = _cipher(owner).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], _aad(identifier))
        record = decode(_Record, plain, size_max=_RECORD_SIZE_MAX, grown=True)
    except InvalidTag, ValueError, FormatError:
        return None
    return AccessKey(
        name=record.name,
        id=identifier,
        secret=record.secret,
        folders=join_folders(record.folder, record.further_folders),
        rights=frozenset(record.rights),
        created=record.created,
        expires=record.expires,
        longest_lock=record.longest_lock,
        is_shared=True,
    )


def _cipher(owner: OwnerKeys) -> AESGCM:
    return AESGCM(derive(owner.catalog, Label.ACCESS_KEY))


def _aad(identifier: str) -> bytes:
    return f"{Label.ACCESS_KEY} {identifier}".encode()
