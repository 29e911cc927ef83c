"""Access the local node's journal, which records unfinished puts and the fingerprints of stored files.

The journal is readable on disk even while the keys are locked, so its content is hashed or encrypted with the owner's
keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.link import ControlClient
from capsa.client.scan.jobs import Job
from capsa.client.scan.sources import Fingerprint
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import counted_claims, page_claim
from capsa.core.control.commands import ForgetFiles, ForgetPuts, OpenPuts, Recall, Remember
from capsa.core.files.names import folders_of
from capsa.core.files.private import SECRET_SIZE, open_secret, seal_secret
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId
from capsa.core.keys import Label, OwnerKeys, derive, length_prefixed
from capsa.core.messages import LIST_MAX
from capsa.errors import NoSpaceError, ProtocolError
from capsa.runtime import Entropy

_PRIVATE: Final = b"private"
_RETURNING: Final = b"returning"
_ORIGIN_MARK: Final = length_prefixed(b"", b"origin")
"""The suffix to a stored path that names the journal record of where the file was found on disk.

It contains a zero byte, which no path does.
"""
_ANNOUNCED_MARK: Final = length_prefixed(b"", b"announced origin")
"""The suffix to a stored path that names the provisional journal record of where the file was found on disk."""
_PRIVATE_MARK: Final = length_prefixed(b"", _PRIVATE)
"""The suffix to a stored path that names the journal record saying that its version is private."""
_FOLDER_MARK: Final = length_prefixed(b"", b"folder")


@dataclass(frozen=True, slots=True)
class OpenPut:
    """An unfinished upload of one file, with its claim id and the secret from which its encryption keys are derived."""

    job: Job
    claim: ClaimId
    secret: bytes = field(repr=False)


class SeenFile(Struct, frozen=True):
    """A journal record that links a local file's fingerprint to the stored version with the same content."""

    path: str
    fingerprint: Fingerprint
    claim: bytes
    """The id of the stored version, which is the id of its first claim."""
    other_mode: bool = False
    """Whether the file's permission bits differ from those of the stored version."""


class Origin(Struct, frozen=True, gc=False):
    """A journal record of the location on disk from which a stored file was read."""

    path: str
    version: str
    """The id of the stored version."""
    place: str
    """The file system and the local path at which the file was found, as in `Job.place`."""


_Line: TypeAlias = tuple[bytes, bytes]
"""A journal record about a file, as the hash of its name and the hash of its value."""


class Journal:
    """Reads and writes the local node's journal of unfinished puts and known files, up to 1,024 items per call."""

    def __init__(self, link: ControlClient, keys: OwnerKeys, entropy: Entropy) -> None:
        self._link = link
        self._keys = keys
        self._entropy = entropy
        self._name_key = derive(keys.catalog, Label.OPEN_PUT)
        self._fingerprint_key = derive(keys.catalog, Label.FILE_STAMP)

    # --- puts under way

    async def open(
        self, jobs: Sequence[Job], *, private: bool, counted: bool = False, as_pages: bool = False
    ) -> list[OpenPut]:
        """Record puts before their first block is sent, so that their claims are released if they never finish.

        Each put gets a new claim id. A retry of a private put gets the same secret, so that nothing is sent twice. A
        private and an ordinary put of the same path are independent.

        With `counted`, the claim ids are consecutive from one random id. With `as_pages`, they are marked like the
        claims on catalog pages, which even full holders accept.
        """
        names = tuple(self._put_name(job.path, private) for job in jobs)
        once = tuple(name for name, job in zip(names, jobs, strict=True) if not job.repeatable)
        if once:
            await self._link.ask(ForgetPuts(once))
        claims = tuple(
            islice(counted_claims(self._new_claim()), len(jobs)) if counted else (self._new_claim() for _ in jobs)
        )
        claims = tuple(map(page_claim, claims)) if as_pages else claims
        drawn = [seal_secret(self._keys, claim, self._entropy.take(SECRET_SIZE)) for claim in claims if private]
        kept = await self._link.ask(OpenPuts(names, claims, tuple(drawn)))
        if not private:
            return [OpenPut(job, claim, self._keys.convergence) for job, claim in zip(jobs, claims, strict=True)]
        if len(kept.secrets) != len(jobs):
            raise ProtocolError(
                "The node did not store the secrets of this put.", "Restart the node with this version of capsa."
            )
        return [
            OpenPut(job, claim, open_secret(self._keys, ClaimId(first), sealed))
            for job, claim, first, sealed in zip(jobs, claims, kept.claims, kept.secrets, strict=True)
        ]

    async def open_again(self, returning: Sequence[tuple[str, ClaimId]]) -> list[ClaimId]:
        """Return new claim (pin) ids for data that is stored already, as needed to undelete, copy or repack versions.

        `returning` has the path and the old claim id of each version. The new claims are recorded as unfinished puts.
        """
        names = tuple(self._return_name(path, claim) for path, claim in returning)
        claims = [self._new_claim() for _ in returning]
        await self._link.ask(OpenPuts(names, tuple(claims)))
        return claims

    async def note_open(self, claims: Sequence[ClaimId]) -> None:
        """Record claims (pins) as unfinished puts, so that their data is released if the puts never finish.

        These puts cannot be resumed, and do not affect other puts of the same paths.
        """
        await self._link.ask(OpenPuts(tuple(map(self._hash, claims)), tuple(claims)))

    def _new_claim(self) -> ClaimId:
        return ClaimId(self._entropy.take(CLAIM_ID_SIZE))

    def _return_name(self, path: str, claim: ClaimId) -> bytes:
        hasher = blake3(path.encode(), key=self._name_key)
        return hasher.update(length_prefixed(b"", _RETURNING, claim)).digest()

    def _put_name(self, path: str, private: bool) -> bytes:
        hasher = blake3(path.encode(), key=self._name_key)
        if private:
            # The suffix contains a zero byte, which no path does, so the name cannot collide with that of another put.
            hasher.update(length_prefixed(b"", _PRIVATE))
        return hasher.digest()

    # --- what is remembered of files: their fingerprints, whether they are private, and where they came from

    async def recall(self, files: Sequence[SeenFile]) -> set[str]:
        """Return the paths of the files for which the journal has the same fingerprint and version."""
        return {one.path for one in await self._recall(files, self._seen_line)}

    async def remember(self, files: Sequence[SeenFile]) -> None:
        """Record the fingerprints of files, replacing the earlier fingerprints of their paths."""
        await self._remember(files, self._seen_line)

    async def recall_private(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the paths of the given versions that the journal records as private."""
        return {one.key for one in await self._recall(versions, self._private_line)}

    async def remember_private(self, versions: Sequence[VersionEntry]) -> None:
        """Record that the versions are private, replacing the earlier records of their paths."""
        await self._remember(versions, self._private_line)

    async def recall_plain(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the paths of the given versions that the journal records as not private."""
        return {one.key for one in await self._recall(_with_chunks(versions), self._plain_line)}

    async def remember_plain(self, versions: Sequence[VersionEntry]) -> None:
        """Record that the versions are not private, if they are large enough to gain from deduplication."""
        await self._remember(_with_chunks(versions), self._plain_line)

    async def came_from(self, origins: Sequence[Origin]) -> set[str]:
        """Return the stored paths of the versions that this computer last read from the given locations on disk."""
        return {one.path for one in await self._recall(origins, self._origin_line)}

    async def restored_to(self, origins: Sequence[Origin]) -> set[str]:
        """Return the stored paths of the versions that this computer has restored to the given locations on disk."""
        return {one.path for one in await self._recall(origins, self._restored_line)}

    async def note_restored(self, origins: Sequence[Origin]) -> None:
        """Record the locations on disk to which files were restored, in addition to earlier locations.

        The cached scans of their folders become invalid. No scan has seen these files, so an incremental backup would
        not notice if they were deleted again before it.
        """
        folders = {folder for one in origins for folder in folders_of(one.path)}
        for some in batched(sorted(folders), LIST_MAX):
            await self._link.ask(ForgetFiles(tuple(map(self._folder_name, some))))
        await self._remember(origins, self._restored_line)

    async def note_origins(self, origins: Sequence[Origin]) -> None:
        """Record the locations on disk from which files were read, replacing their earlier locations."""
        await self._remember(origins, self._origin_line)
        await self._forget(origins, self._announced_line)

    async def announce_origins(self, origins: Sequence[Origin], current: Mapping[str, str]) -> set[str]:
        """Provisionally record where on disk the versions about to be committed were read, unless the disk is full.

        A backup removes a deleted file only if it knows the origin of the current version. The process may die on
        either side of the commit, so the new origin gets a separate record until `note_origins` confirms it.

        `current` maps paths to the ids of their current versions. The other paths have no origin to lose and need no
        confirmation; they are returned.
        """
        new = [one for one in origins if one.path not in current]
        changed = [one for one in origins if one.path in current]
        earlier = [replace(one, version=current[one.path]) for one in changed]
        # An origin is still unconfirmed if the previous put died right after its commit.
        unconfirmed = await self.announced_from(earlier)
        try:
            await self._remember(new + [one for one in earlier if one.path in unconfirmed], self._origin_line)
            await self._remember(changed, self._announced_line)
        except NoSpaceError:
            # The put continues without the origins, because there may still be enough space for its commit.
            return set()
        return {one.path for one in new}

    async def announced_from(self, origins: Sequence[Origin]) -> set[str]:
        """Return the stored paths whose given source locations on disk are recorded only provisionally.

        `announce_origins` makes such a record before a commit, and `note_origins` confirms it afterwards.
        """
        return {one.path for one in await self._recall(origins, self._announced_line)}

    async def recall_folder(self, path: str, mark: bytes) -> bool:
        """Whether a folder's cached scan, identified by the tag `mark`, is the one that the journal last recorded."""
        recalled = await self._link.ask(Recall((self._folder_name(path),), (self._hash(mark),)))
        return bool(recalled.indexes)

    async def remember_folder(self, path: str, mark: bytes) -> None:
        """Record which cached scan of a folder is current, so that losing the journal also invalidates that cache.

        `mark` is an opaque tag of the scan. Its hash replaces the previous value.
        """
        await self._link.ask(Remember((self._folder_name(path),), (self._hash(mark),)))

    def _folder_name(self, path: str) -> bytes:
        return self._hash(path.encode() + _FOLDER_MARK)

    async def knows_no_files(self) -> bool:
        """Whether the journal certainly has no record of any file."""
        return (await self._link.ask(Recall((), ()))).is_empty

    async def forget_origins(self, origins: Sequence[Origin]) -> None:
        """Delete the journal's records that files were read from, or restored to, the given locations on disk."""
        await self._forget(origins, self._restored_line)
        for line_of in (self._origin_line, self._announced_line):
            found = {one.path for one in await self._recall(origins, line_of)}
            await self._forget([one for one in origins if one.path in found], line_of)

    async def forget(self, paths: Sequence[str]) -> None:
        """Delete the fingerprints, origins and privacy records of the given paths from the journal."""
        marks = b"", _ORIGIN_MARK, _ANNOUNCED_MARK, _PRIVATE_MARK
        names = [self._hash(path.encode() + mark) for path in paths for mark in marks]
        for some in batched(names, LIST_MAX):
            await self._link.ask(ForgetFiles(tuple(some)))

    async def _recall[Fact: (SeenFile, VersionEntry, Origin)](
        self, facts: Sequence[Fact], line_of: Callable[[Fact], _Line]
    ) -> list[Fact]:
        if not facts:
            return []
        recalled = await self._link.ask(Recall(*zip(*map(line_of, facts), strict=True)))
        return [facts[index] for index in recalled.indexes if index < len(facts)]

    async def _remember[Fact: (SeenFile, VersionEntry, Origin)](
        self, facts: Sequence[Fact], line_of: Callable[[Fact], _Line]
    ) -> None:
        if facts:
            await self._link.ask(Remember(*zip(*map(line_of, facts), strict=True)))

    async def _forget[Fact: (SeenFile, VersionEntry, Origin)](
        self, facts: Sequence[Fact], line_of: Callable[[Fact], _Line]
    ) -> None:
        if facts:
            await self._link.ask(ForgetFiles(tuple(name for name, _ in map(line_of, facts))))

    def _seen_line(self, seen: SeenFile) -> _Line:
        key, found = seen.path.encode(), seen.fingerprint
        numbers = (found.size, found.mtime_ns, found.inode, found.device, found.ctime_ns)
        packed = b"".join([number.to_bytes(16, "big", signed=True) for number in numbers])
        return self._hash(key), self._hash(packed + bytes((seen.other_mode,)) + seen.claim + key)

    def _private_line(self, version: VersionEntry) -> _Line:
        name = self._hash(version.key.encode() + _PRIVATE_MARK)
        return name, self._hash(name + version.claim)

    def _plain_line(self, version: VersionEntry) -> _Line:
        name = self._hash(version.key.encode() + _PRIVATE_MARK)
        return name, self._hash(name + version.root)

    def _origin_line(self, origin: Origin, mark: bytes = _ORIGIN_MARK) -> _Line:
        name = self._hash(origin.path.encode() + mark)
        return name, self._hash(name + f"{origin.version}\0{origin.place}".encode("utf-8", "surrogateescape"))

    def _announced_line(self, origin: Origin) -> _Line:
        return self._origin_line(origin, _ANNOUNCED_MARK)

    def _restored_line(self, origin: Origin) -> _Line:
        name, fact = self._origin_line(origin)
        return self._hash(name + origin.place.encode("utf-8", "surrogateescape")), fact

    def _hash(self, data: bytes) -> bytes:
        return blake3(data, key=self._fingerprint_key).digest()


def _with_chunks(versions: Sequence[VersionEntry]) -> list[VersionEntry]:
    """Return the versions that have several blocks and are not packed. A packed version is never private."""
    return [one for one in versions if one.blocks > 1 and not one.packing]
