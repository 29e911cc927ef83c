"""Decide which released (unpinned) data may be deleted from a target that is too full for its next update.

The target's last finished update must stay recoverable, so one rule applies. **Of that update, a full target keeps the
metadata, every current file, and all content that the owner still needs.** It may delete forgotten snapshots, removed
earlier versions, and data that no recorded update lists.

A removed file is kept too, because it cannot be distinguished from a file that was renamed and changed, and whose new
version does not fit. It is deleted only if the owner asks for that.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Sequence, Set

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.needs.walk import Need, NeededData
from capsa.core.batches import batched
from capsa.core.catalog.heads import Head
from capsa.core.claims import make_release
from capsa.core.control.targets import ListHeldBack, ReleaseOnTarget
from capsa.core.ids import ClaimId, NetworkId
from capsa.core.messages import LIST_MAX
from capsa.core.signatures import decode_signed, sign_again
from capsa.errors import UnreachableError


async def offer_releases(connection: CommandContext, target: str, *, drop_removed: bool) -> None:
    """Sign releases (unpin requests) for the data that garbage collection may delete from a full target.

    The releases are passed to the node. This needs unlocked keys. If `drop_removed` is true, they also cover the files
    that were removed since the target's last update.
    """
    owner, sorted_claims = connection.owner(), await _sort_held_back(connection, target)
    claims = sorted_claims.unneeded | (sorted_claims.of_removed_files if drop_removed else set())
    for some in batched(sorted(claims), LIST_MAX):
        note = make_release(owner.keys.signing, owner.network, some)
        await connection.link.ask(ReleaseOnTarget(target, note.signed))


async def find_last_backups(connection: CommandContext, target: str) -> list[str]:
    """Return the sorted paths of removed files that a full target keeps unless the owner asks to drop them."""
    return sorted((await _sort_held_back(connection, target)).removed_paths)


class _SortedClaims(Struct):
    """The released claims (pins) whose data a full target may delete, by category."""

    unneeded: set[ClaimId] = set()
    """The claims (pins) that a full target may drop: of forgotten snapshots, removed old versions and unused data."""
    of_removed_files: set[ClaimId] = set()
    """The claims (pins) on the content of files that the owner has removed since the target's last update."""
    removed_paths: set[str] = set()
    """The paths of the files that were removed since the target's last update."""


async def _sort_held_back(connection: CommandContext, target: str) -> _SortedClaims:
    released, catalogs, after = set[ClaimId](), set[tuple[bytes, ...]](), b""
    while True:
        held = await connection.link.ask(ListHeldBack(target, after))
        released.update(map(ClaimId, held.claims))
        catalogs.update(tuple(_for_this_network(connection, head) for head in heads) for heads in held.catalogs)
        if not (after := held.last):
            return await _sort(connection, sorted(catalogs), released) if released else _SortedClaims()


def _for_this_network(connection: CommandContext, head: bytes) -> bytes:
    """Return a head from a target's state as one of this network. The state may be from a former network."""
    network = NetworkId(decode_signed(head).network)
    if network == connection.home.network or Head.parse(head, network).owner != connection.home.owner:
        return head
    return sign_again(connection.keys.signing, head, connection.home.network)


async def _sort(
    connection: CommandContext, catalogs: Collection[Sequence[bytes]], released: Set[ClaimId]
) -> _SortedClaims:
    """Classify released claims (pins) by whether the catalogs on a full target still need their data.

    All claims on the same content share their fate. Releasing only some of them would free nothing, and a recovery
    would find a snapshot with released claims although all its files are there.
    """
    now, kept = await connection.contents(), set[ClaimId]()
    by_content = defaultdict[bytes, list[ClaimId]](list)
    still_needed, removed = set[bytes](), defaultdict[bytes, list[str]](list)
    for heads in catalogs:
        then = _walk(connection, CurrentContents(connection.link, connection.owner(), heads))
        async for needs in abatched((need async for need in then if need.claim in released), LIST_MAX):
            views = await now.look_up_all(need.version.key for need in needs if need.version and need.is_current)
            for need in needs:
                if (version := need.version) is None or version.is_folder_metadata:
                    kept.add(need.claim)
                    continue
                by_content[version.digest].append(need.claim)
                if need.is_current and views[version.key].versions:
                    still_needed.add(version.digest)
                elif need.is_current:
                    removed[version.digest].append(version.key)
    if by_content:  # a move, a compaction and a repair release a claim, although its content is still needed
        async for need in _walk(connection, now):
            if need.version and need.version.digest in by_content:
                still_needed.add(need.version.digest)
    kept.update(*(by_content[digest] for digest in still_needed))
    going = removed.keys() - still_needed
    of_removed_files = {claim for digest in going for claim in by_content[digest]} - kept
    paths = {path for digest in going for path in removed[digest]}
    return _SortedClaims(set(released) - kept - of_removed_files, of_removed_files, paths)


async def _walk(connection: CommandContext, contents: CurrentContents) -> AsyncIterator[Need]:
    """Yield all stored data that a catalog refers to: file versions and metadata, including those of snapshots.

    Raises `UnreachableError` if a snapshot that is not lost cannot be read.
    """
    needed = await NeededData.open(connection.link, contents)
    async for need in needed.everything():
        yield need
    if needed.pages.out_of_reach:
        raise UnreachableError("A snapshot cannot be read now.")
