"""Check that no shared cap still reads a removed file after the bin was emptied, and explain why one does.

A cap reads for as long as the root block of its file exists. That block may be a pack with other files, which emptying
the bin does not rewrite, because that would invalidate their caps.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Final

from msgspec import Struct

from capsa.advice import Advice, advise
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.share_notes import note_check
from capsa.api.targets.listing import ask_targets
from capsa.client.batches import abatched
from capsa.client.bin.listing import ask_blocks
from capsa.client.bin.shares import find_removed_in_shared_folders, find_removed_shares
from capsa.client.compaction.survey import CompactionRules
from capsa.client.copies.counts import is_own
from capsa.client.copies.replication import list_claimed_blocks
from capsa.client.link import ControlClient
from capsa.client.listings.publications import read_publications
from capsa.client.needs.walk import Need, NeededData
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import is_shared
from capsa.core.ids import BlockId
from capsa.core.messages import LIST_MAX
from capsa.core.publications import combine
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of
from capsa.core.text.times import show_deadline
from capsa.errors import DiskError, IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.suppression import log_suppressed

_NAMED_MAX: Final = 5


class _Reason(Struct, frozen=True):
    """Why a block cannot be deleted, and what to do about that."""

    cause: str
    advice: Advice


async def explain_readable_shares(connection: CommandContext) -> RefusedError | None:
    """Return the error that names the removed files which a shared cap still reads here; None if there are none."""
    link, contents = connection.link, await connection.contents()
    removed = [*await find_removed_shares(contents), *await find_removed_in_shared_folders(link, contents)]
    local, on_targets = await _find_readable(connection, {one.root for one in removed})
    readable = list({one.key: one for one in removed if one.root in local or one.root in on_targets}.values())
    await note_check(connection, contents, is_exposed=bool(readable))
    if not readable:
        return None
    named, needed = readable[:_NAMED_MAX], await NeededData.open(link, contents)
    users = await _find_users(needed, {one.root for one in named})
    sentences, advice = ["The bin was emptied."], dict[str, Advice]()
    for version in named:
        if version.root in on_targets and not users[version.root]:
            reason = await _on_target(connection)
        else:
            reason = await _find_reason(connection, needed, version, users[version.root])
        sentences.append(f"But a shared cap still reads the removed file {version.key}, because {reason.cause}.")
        advice[reason.advice.text] = reason.advice
    if more := len(readable) - len(named):
        sentences.append(f"Shared caps also read {count_of(more, 'more removed file')}.")
    return RefusedError(" ".join(sentences), sum(advice.values(), Advice()) + "Then empty the bin again.")


async def _find_readable(connection: CommandContext, roots: Collection[BlockId]) -> tuple[set[BlockId], set[BlockId]]:
    """Return the root blocks that this computer has or counts as its copy, and those that only a target gives it."""
    link, local, on_targets = connection.link, set[BlockId](), set[BlockId]()
    has_target = bool(roots) and any(line.updated for line in await ask_targets(connection))
    for some in batched(sorted(roots), LIST_MAX):
        for root, found in zip(some, await ask_blocks(link, some), strict=True):
            if (found.here or (has_target and not found.elsewhere)) and await _can_fetch(link, root):
                (local if found.here else on_targets).add(root)
    return local, on_targets


async def _can_fetch(link: ControlClient, block: BlockId) -> bool:
    try:
        await link.fetch(block, skips_gone=True)
    except (DiskError, IntegrityError, NotFoundError, UnreachableError) as error:
        log_suppressed(error, reason="A block that cannot be read here gives nothing away here.")
        return False
    return True


async def _on_target(connection: CommandContext) -> _Reason:
    names = [line.name for line in await ask_targets(connection) if line.updated and line.is_present] or ["NAME"]
    commands = (advise("Run `capsa bin empty --target={name}`.", name=name) for name in names)
    return _Reason("a target still has it", sum(commands, Advice()))


async def _find_users(needed: NeededData, blocks: Collection[BlockId]) -> dict[BlockId, list[Need]]:
    """Return the stored file versions whose claims keep each block."""
    users = defaultdict[BlockId, list[Need]](list)
    async for needs in abatched((need async for _, need in needed.versions()), LIST_MAX):
        claims = list(dict.fromkeys(need.claim for need in needs))
        kept = defaultdict[bytes, set[BlockId]](set)
        async for claimed in list_claimed_blocks(needed.link, claims):
            kept[claims[claimed.place]].update(block for block, _ in claimed.blocks if block in blocks)
        for need in needs:
            for block in kept[need.claim].union([need.block] if need.block in blocks else ()):
                users[block].append(need)
    return users


async def _find_reason(
    connection: CommandContext, needed: NeededData, removed: VersionEntry, users: Sequence[Need]
) -> _Reason:
    """Return the obstacle to deleting a removed version's root block that has to be dealt with first."""
    versions = [(need.version, need) for need in users if need.version]
    for version, need in versions:
        if version.digest == removed.digest and need.snapshots:
            return await _in_snapshots(needed, version, need)
    if not versions:
        return _Reason(
            "its data is not deleted yet",
            advise(
                "Run `capsa repair` while the other computers are online. If the file had no local copy, also run "
                "`capsa bin empty --target NAME`."
            ),
        )
    if not removed.packing:
        path = versions[0][0].key
        return _Reason(f"the stored file {path} has the same cap", advise("Run `capsa rm {path}`.", path=path))
    published = combine(await read_publications(needed.link, connection.home.network, own=True)).folders
    rules = CompactionRules(connection.clock.now(), [folder.key for folder in published], puts=True)
    for version, need in versions:
        if reason := _find_pin(needed, version, need, rules):
            return reason
    for device, version in {need.device: version for version, need in versions}.items():
        if not await is_own(needed.link, device, home=connection.home.node):
            return _Reason(
                f"it is in one pack with {version.key}, which another computer of yours has stored",
                advise("Run `capsa compact --all` on that computer."),
            )
    return _Reason(
        f"it is in one pack with {versions[0][0].key}, which is still stored",
        advise("Run `capsa compact` to rewrite that pack.")
        if all(version.packing and version.packing.movable for version, _ in versions)
        else advise("Run `capsa compact --all`, which gives new caps to the files that you have not shared."),
    )


async def _in_snapshots(needed: NeededData, version: VersionEntry, need: Need) -> _Reason:
    snapshot = needed.select(need.snapshots)[-1]
    short_id = snapshot.id[:ID_SHOWN]
    place = f"the shared folder {snapshot.prefix}" if snapshot.name == SHARED else f"the snapshot {short_id}"
    # Removing a path from the snapshots would also remove the versions that it has now.
    if (await needed.contents.look_up(version.key)).versions:
        return _Reason(f"{place} has it", advise("Forget that snapshot with `capsa forget {id}`.", id=short_id))
    return _Reason(f"{place} has it", advise("Run `capsa rm --from-snapshots {path}`.", path=version.key))


def _find_pin(needed: NeededData, version: VersionEntry, need: Need, rules: CompactionRules) -> _Reason | None:
    """Return why no compaction moves a stored version out of its pack; None if one may."""
    beside = f"it is in one pack with {version.key}"
    then = advise("Then run `capsa compact --all`.")
    if version.retain_until > rules.now:
        until = show_deadline(version.retain_until)
        return _Reason(f"{beside}, which is retained until {until}", advise("Wait until then.") + then)
    if need.view is not None and is_shared(need.view, version):
        advice = advise("To give up the cap of {path} too, copy that file and remove the original.", path=version.key)
        return _Reason(f"{beside}, which is shared too", advice + then)
    if shared := [one for one in needed.select(need.snapshots) if one.name == SHARED]:
        advice = advise("To give up that folder's cap, run `capsa forget {id}`.", id=shared[-1].id[:ID_SHOWN])
        return _Reason(f"{beside}, which is in the shared folder {shared[-1].prefix}", advice + then)
    if not rules.allow(version):
        advice = advise("Run `capsa unpublish FOLDER`, and publish the folder again at the end.")
        return _Reason(f"{beside}, which is published", advice + then)
    return None
