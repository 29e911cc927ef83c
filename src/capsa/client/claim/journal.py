"""The home's journal, as commands use it: unfinished puts, and fingerprints of the files that were put.

Anyone who can read the disk of a locked home can read it, so its content is hashed or encrypted with the owner's keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, TypeAlias, TypeVar

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.link import ControlClient
from capsa.client.scan.jobs import Job
from capsa.client.scan.sources import Fingerprint
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import counted_claims, page_claim
from capsa.core.control.commands import Done, ForgetFiles, ForgetPuts, OpenPuts, PutsOpened, Recall, Recalled, Remember
from capsa.core.files.private import SECRET_SIZE, open_secret, seal_secret
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId
from capsa.core.keys import Label, OwnerKeys, derive, length_prefixed
from capsa.core.messages import LIST_MAX
from capsa.errors import NoSpaceError, ProtocolError
from capsa.runtime import Entropy

_PRIVATE: Final = b"private"
_RETURNING: Final = b"returning"
_ORIGIN_MARK: Final = length_prefixed(b"", b"origin")
"""Follows a key, which has no zero byte, in the name of the line that says where its file was found."""
_ANNOUNCED_MARK: Final = length_prefixed(b"", b"announced origin")
"""Marks the journal line with the origin of a version whose commit is not confirmed yet."""
_PRIVATE_MARK: Final = length_prefixed(b"", _PRIVATE)
"""The same for the line that says that its version is private."""
_FOLDER_MARK: Final = length_prefixed(b"", b"folder")


@dataclass(frozen=True, slots=True)
class OpenPut:
    """An open put: its claim id and its secret."""

    job: Job
    claim: ClaimId
    secret: bytes = field(repr=False)


class SeenFile(Struct, frozen=True):
    """The fingerprint of a file when it was read, and the first claim of the version that has its bytes.

    `other_mode`: its permission bits differ from the stored ones.
    """

    key: str
    fingerprint: Fingerprint
    claim: bytes
    other_mode: bool = False


class Origin(Struct, frozen=True, gc=False):
    """Where the file of a key was found when it was put: `place` as in `Job`, `version` the id of the stored one."""

    key: str
    version: str
    place: str


_Fact = TypeVar("_Fact", SeenFile, VersionEntry, Origin)
_Line: TypeAlias = tuple[bytes, bytes]
"""The name of a fact about a file, and the fact; both are hashed."""


class Journal:
    """Reads and writes the journal through the home's node. Lists have at most 1,024 items."""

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
        """Note puts before their first block is sent, so that their claims are released if they never end.

        Each put has a new claim id. A repeat of a `private` one gets the same secret, so that nothing is sent twice. A
        private put and another of the same key are independent. The ids may be `counted` from one random one.
        With `as_pages`, they are marked like those of catalog pages, which full holders accept.
        """
        names = tuple(self._put_name(job.key, private) for job in jobs)
        once = tuple(name for name, job in zip(names, jobs, strict=True) if not job.repeatable)
        if once:
            await self._link.ask(ForgetPuts(once), Done)
        claims = tuple(
            islice(counted_claims(self._new_claim()), len(jobs)) if counted else (self._new_claim() for _ in jobs)
        )
        claims = tuple(map(page_claim, claims)) if as_pages else claims
        drawn = [seal_secret(self._keys, claim, self._entropy.take(SECRET_SIZE)) for claim in claims if private]
        kept = await self._link.ask(OpenPuts(names, claims, tuple(drawn)), PutsOpened)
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
        """Note that removed versions with these claims are restored to these keys; return the new claim ids."""
        names = tuple(self._return_name(key, claim) for key, claim in returning)
        claims = [self._new_claim() for _ in returning]
        await self._link.ask(OpenPuts(names, tuple(claims)), PutsOpened)
        return claims

    async def note_open(self, claims: Sequence[ClaimId]) -> None:
        """Note puts that no repeat continues, and that are independent of others of their keys."""
        await self._link.ask(OpenPuts(tuple(map(self._hash, claims)), tuple(claims)), PutsOpened)

    def _new_claim(self) -> ClaimId:
        return ClaimId(self._entropy.take(CLAIM_ID_SIZE))

    def _return_name(self, key: str, claim: ClaimId) -> bytes:
        hasher = blake3(key.encode(), key=self._name_key)
        return hasher.update(length_prefixed(b"", _RETURNING, claim)).digest()

    def _put_name(self, key: str, private: bool) -> bytes:
        hasher = blake3(key.encode(), key=self._name_key)
        if private:
            hasher.update(length_prefixed(b"", _PRIVATE))  # no key has a zero byte
        return hasher.digest()

    # --- what is remembered of files: their fingerprints, whether they are private, and where they came from

    async def recall(self, files: Sequence[SeenFile]) -> set[str]:
        """Return the keys of those files whose fingerprints are remembered for that version."""
        return await self._recall(files, self._seen_line)

    async def remember(self, files: Sequence[SeenFile]) -> None:
        """Remember fingerprints, in place of earlier ones of these keys."""
        await self._remember(files, self._seen_line)

    async def recall_private(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the keys of those versions that are remembered as private."""
        return await self._recall(versions, self._private_line)

    async def remember_private(self, versions: Sequence[VersionEntry]) -> None:
        """Remember that these versions are private, in place of earlier ones of their keys."""
        await self._remember(versions, self._private_line)

    async def came_from(self, origins: Sequence[Origin]) -> set[str]:
        """Return the keys of those whose versions this home last found at these very places."""
        return await self._recall(origins, self._origin_line)

    async def restored_to(self, origins: Sequence[Origin]) -> set[str]:
        """Return the keys of those whose versions this home restored to these very places."""
        return await self._recall(origins, self._restored_line)

    async def note_restored(self, origins: Sequence[Origin]) -> None:
        """Remember where files were restored to, beside what is known of other places."""
        await self._remember(origins, self._restored_line)

    async def note_origins(self, origins: Sequence[Origin]) -> None:
        """Remember where files were found, in place of what was known of these keys."""
        await self._remember(origins, self._origin_line)
        await self._forget(origins, self._announced_line)

    async def announce_origins(self, origins: Sequence[Origin], current: Mapping[str, str]) -> set[str]:
        """Remember the origins of versions that are about to be committed, unless the disk is full.

        A backup removes a deleted file only if it knows the origin of the current version. The process may die on
        either side of the commit, so the new origin gets a line of its own until `note_origins` confirms it.

        `current` has the id of the current version of each key that has one. The other keys have no origin to lose,
        and need no confirmation. They are returned.
        """
        new = [one for one in origins if one.key not in current]
        changed = [one for one in origins if one.key in current]
        earlier = [replace(one, version=current[one.key]) for one in changed]
        unconfirmed = await self.announced_from(earlier)  # the last put died after its commit
        try:
            await self._remember(new + [one for one in earlier if one.key in unconfirmed], self._origin_line)
            await self._remember(changed, self._announced_line)
        except NoSpaceError:  # the commit may still fit
            return set()
        return {one.key for one in new}

    async def announced_from(self, origins: Sequence[Origin]) -> set[str]:
        """Return the keys of the origins that `announce_origins` has recorded and `note_origins` has not confirmed."""
        return await self._recall(origins, self._announced_line)

    async def recall_folder(self, key: str, mark: bytes) -> bool:
        """Whether this is the mark that was remembered last for a folder."""
        recalled = await self._link.ask(Recall((self._folder_name(key),), (self._hash(mark),)), Recalled)
        return bool(recalled.indexes)

    async def remember_folder(self, key: str, mark: bytes) -> None:
        """Remember a mark for a folder, in place of the last one."""
        await self._link.ask(Remember((self._folder_name(key),), (self._hash(mark),)), Done)

    def _folder_name(self, key: str) -> bytes:
        return self._hash(key.encode() + _FOLDER_MARK)

    async def forget_origins(self, origins: Sequence[Origin]) -> None:
        """Forget that files were found at these places, or restored to them."""
        await self._forget(origins, self._restored_line)
        for line_of in (self._origin_line, self._announced_line):
            found = await self._recall(origins, line_of)
            await self._forget([one for one in origins if one.key in found], line_of)

    async def forget(self, keys: Sequence[str]) -> None:
        """Forget all that is remembered of the files of these keys."""
        marks = b"", _ORIGIN_MARK, _ANNOUNCED_MARK, _PRIVATE_MARK
        names = [self._hash(key.encode() + mark) for key in keys for mark in marks]
        for some in batched(names, LIST_MAX):
            await self._link.ask(ForgetFiles(tuple(some)), Done)

    async def _recall(self, facts: Sequence[_Fact], line_of: Callable[[_Fact], _Line]) -> set[str]:
        if not facts:
            return set()
        recalled = await self._link.ask(Recall(*zip(*map(line_of, facts), strict=True)), Recalled)
        return {facts[index].key for index in recalled.indexes if index < len(facts)}

    async def _remember(self, facts: Sequence[_Fact], line_of: Callable[[_Fact], _Line]) -> None:
        if facts:
            await self._link.ask(Remember(*zip(*map(line_of, facts), strict=True)), Done)

    async def _forget(self, facts: Sequence[_Fact], line_of: Callable[[_Fact], _Line]) -> None:
        if facts:
            await self._link.ask(ForgetFiles(tuple(name for name, _ in map(line_of, facts))), Done)

    def _seen_line(self, seen: SeenFile) -> _Line:
        key, found = seen.key.encode(), seen.fingerprint
        numbers = (found.size, found.mtime_ns, found.inode, found.device, found.ctime_ns)
        packed = b"".join([number.to_bytes(16, "big", signed=True) for number in numbers])
        return self._hash(key), self._hash(packed + bytes((seen.other_mode,)) + seen.claim + key)

    def _private_line(self, version: VersionEntry) -> _Line:
        name = self._hash(version.key.encode() + _PRIVATE_MARK)
        return name, self._hash(name + version.claim)

    def _origin_line(self, origin: Origin, mark: bytes = _ORIGIN_MARK) -> _Line:
        name = self._hash(origin.key.encode() + mark)
        return name, self._hash(name + f"{origin.version}\0{origin.place}".encode("utf-8", "surrogateescape"))

    def _announced_line(self, origin: Origin) -> _Line:
        return self._origin_line(origin, _ANNOUNCED_MARK)

    def _restored_line(self, origin: Origin) -> _Line:
        name, fact = self._origin_line(origin)
        return self._hash(name + origin.place.encode("utf-8", "surrogateescape")), fact

    def _hash(self, data: bytes) -> bytes:
        return blake3(data, key=self._fingerprint_key).digest()
