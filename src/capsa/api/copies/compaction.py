"""Free disk space by rewriting mostly unused pack files, on request or automatically after a backup."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV
from msgspec import Struct
from msgspec.structs import replace

from capsa.api.copies.reconciliation import follow_compactions, release_claims
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.notes import StateFiles, compaction_lock
from capsa.client.bin.shares import find_removed_shares
from capsa.client.compaction.compactor import Compactor
from capsa.client.compaction.estimate import IncrementalSurvey, Spans
from capsa.client.compaction.survey import CompactionRules, Survey
from capsa.client.copies.replication import cached_summary
from capsa.client.listings.publications import read_publications
from capsa.client.needs.offload import ask_room
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.packs import CheckFormats, ForgetPieces
from capsa.core.copies.offload import window_size
from capsa.core.files.pack_usage import Rewrite
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.keys import Label, derive
from capsa.core.publications import combine

_MOVED_MAX: Final = 256 * 1024 * 1024
"""The maximum number of bytes that one round of compaction moves, which limits its memory use."""
_PIECES_MAX: Final = 40_000
"""The maximum number of pieces (blobs in packs) that one round of compaction moves, which limits its memory use."""
_AUTOMATIC_DIVISOR: Final = 20
"""An automatic compaction moves at most the live bytes divided by this number, or one round if that is more."""
_ENTRY_SIZE: Final = 300
"""The approximate bytes that are uploaded for each file in a snapshot that compaction rewrites."""
_CLAIM_SIZE: Final = 150
"""The approximate extra bytes that a holder stores for each file in a rewritten snapshot.

They are for a second claim, which is kept as long as the file's pack exists.
"""
_FREED_MIN: Final = 1024 * 1024
_PAUSE_SECONDS: Final = 7 * 86400
_NOTE: Final = "compacted"
_ESTIMATE_NOTE: Final = "compactable"
_SPANS_NOTE: Final = "survey"


class Compaction(Struct, frozen=True):
    """The result or the preview of a compaction. Sizes are in bytes."""

    packs: int
    """The number of your pack files before the compaction."""
    size: int
    """The total size of the packs."""
    alive: int
    """The bytes in the packs that file versions or snapshots still need."""
    rewritten: int = 0
    """The number of packs that were rewritten, or would be."""
    moved: int = 0
    """The bytes that were moved to new packs."""
    freed: int = 0
    """The bytes that are freed in each copy, once the bin is emptied."""
    pinned: int = 0
    """Unused bytes that cannot be freed, because their packs contain versions that this computer may not move."""
    invalid_caps: tuple[str, ...] = ()
    """The paths of files whose shared caps have become invalid.

    They were shared while another computer compacted them, and their old packs could not be claimed again.
    """


async def preview_compaction(connection: CommandContext, *, puts: bool = False) -> Compaction:
    """Report what rewriting the mostly unused pack files would move and free, without changing anything.

    This assumes that there is enough disk space. `puts` includes the files that `put` stored, besides those of backups.
    """
    return _preview(await _survey(connection, puts=puts))


def _preview(survey: Survey) -> Compaction:
    rewrite = survey.usage.choose(_live_size(survey), DEFAULT_SHAPE)
    return _summary(survey, [rewrite] if _is_worth_it(survey, rewrite, asked=True) else [])


async def estimate_compactable(connection: CommandContext) -> int:
    """Return the bytes that `compact` would free. This may read from other nodes, so it is cached for up to an hour."""
    notes, heads = StateFiles(connection.home.root), (await connection.contents()).newest.values()
    # The cache expires hourly, because the estimate also depends on copies, retention times and publications.
    hour = int(connection.clock.now() // 3600)
    state = blake3(b"%d" % hour + b"".join(sorted(head.digest for head in heads))).digest()
    if (noted := notes.read(_ESTIMATE_NOTE)).startswith(state):
        return int.from_bytes(noted.removeprefix(state), "big")
    freed = _preview(await _update_survey(connection)).freed
    notes.write(_ESTIMATE_NOTE, state + freed.to_bytes(8, "big"))
    return freed


async def compact(
    connection: CommandContext, *, puts: bool = False, progress: Progress = ignore_progress
) -> Compaction:
    """Rewrite the packs that are less than half in use or have a removed shared file, as far as free space allows.

    If `puts` is set, files stored by `put` are moved too, which invalidates their caps. Raises `IncompleteError` if a
    catalog cannot be read, and `UnreachableError` if the new packs would have fewer copies.
    """
    invalid = await follow_compactions(connection)
    return replace(await _compact(connection, puts=puts, asked=True, progress=progress), invalid_caps=tuple(invalid))


async def compact_if_due(connection: CommandContext) -> None:
    """Compact once a week, within a budget, and if that frees much more than it sends; raises as `compact`."""
    notes, now = StateFiles(connection.home.root), int(connection.clock.now())
    last = int.from_bytes(notes.read(_NOTE), "big")
    if last and abs(now - last) < _PAUSE_SECONDS:
        return
    note_attempt = partial(notes.write, _NOTE, now.to_bytes(8, "big"))
    if last:
        # The attempt is recorded when it begins, so that a failure is not repeated every hour. An attempt that a
        # running restore prevents is not recorded.
        await _compact(connection, puts=False, asked=False, progress=ignore_progress, on_begin=note_attempt)
    else:
        note_attempt()


async def _compact(
    connection: CommandContext,
    *,
    puts: bool,
    asked: bool,
    progress: Progress,
    on_begin: Callable[[], None] = lambda: None,
) -> Compaction:
    done: list[Rewrite] = []
    async with snapshot_service(connection) as snapshots, compaction_lock(connection.home.root):
        on_begin()
        first = survey = await _survey(connection, puts=puts)
        may_pack = (await connection.link.ask(CheckFormats())).for_owner
        left = _live_size(first) if asked else max(_MOVED_MAX, _live_size(first) // _AUTOMATIC_DIVISOR)
        while may_pack and (budget := min(left, _MOVED_MAX, await _write_budget(connection, survey))) > 0:
            rewrite = survey.usage.choose(budget, DEFAULT_SHAPE, _PIECES_MAX)
            is_repeat = any(rewrite.packs & earlier.packs for earlier in done)
            if is_repeat or not _is_worth_it(survey, rewrite, asked=asked):
                break
            (await connection.contents()).check_whole("No space can be freed now")
            await Compactor(connection.files(), snapshots, rewrite, progress).run(survey)
            done.append(rewrite)
            if rewrite.is_all:
                break
            left, survey = left - rewrite.moved, await _survey(connection, puts=puts, earlier=survey)
    if done and not (await cached_summary(connection.link)).is_all_replicated:
        # Release the old claims now. Otherwise they would stay until the new packs had more copies than the old packs.
        await release_claims(connection)
    # Unused pieces leave the deduplication index only if all of it is cleared. The next put then rebuilds it from the
    # catalog.
    if may_pack:
        await connection.link.ask(ForgetPieces(4 * first.usage.pieces + 100_000))
    return _summary(first, done)


def _is_worth_it(survey: Survey, rewrite: Rewrite, *, asked: bool) -> bool:
    """Whether rewriting some packs erases a shared file, or frees more space than updating the snapshots costs.

    An automatic compaction (`asked` is false) must also free much more than it uploads for the snapshots.
    """
    if rewrite.erases:
        return True
    entries = sum(count for series, count in survey.entries.items() if series in rewrite.series)
    return rewrite.freed > (_CLAIM_SIZE * entries if asked else _FREED_MIN + 2 * _ENTRY_SIZE * entries)


async def _survey(connection: CommandContext, *, puts: bool, earlier: Survey | None = None) -> Survey:
    contents = await connection.contents()
    exposing = earlier.exposing if earlier else {version.root for version in await find_removed_shares(contents)}
    rules = replace(await _rules(connection, puts=puts), exposing=exposing)
    survey = Survey(connection.link, contents, rules, DEFAULT_SHAPE, earlier)
    await survey.measure()
    return survey


async def _update_survey(connection: CommandContext) -> Survey:
    """Measure the usage of packs incrementally, starting from the cached previous measurement.

    The cache is encrypted, because the sizes of pieces could identify files.
    """
    notes, rules = StateFiles(connection.home.root), await _rules(connection, puts=False)
    cipher = AESSIV(derive(connection.keys.catalog, Label.FILE_STAMP, salt=b"survey of packs"))
    revoked = (await connection.roster()).revoked_devices(connection.home.owner)
    # The cache can be decrypted only under the same conditions. This forces a full survey each week, which notices lost
    # files.
    conditions = [ascii((sorted(rules.published), sorted(revoked), rules.now // _PAUSE_SECONDS)).encode()]
    known: Spans = {}
    with suppress(InvalidTag, ValueError, msgspec.DecodeError):
        known = msgspec.msgpack.decode(cipher.decrypt(notes.read(_SPANS_NOTE), conditions), type=Spans)
    survey = IncrementalSurvey(connection.link, await connection.contents(), rules, DEFAULT_SHAPE)
    if (spans := await survey.update(known)).keys() != known.keys():
        notes.write(_SPANS_NOTE, cipher.encrypt(msgspec.msgpack.encode(spans), conditions))
    return survey


async def _rules(connection: CommandContext, *, puts: bool) -> CompactionRules:
    published = combine(await read_publications(connection.link, connection.home.network, own=True)).folders
    return CompactionRules(connection.clock.now(), [folder.key for folder in published], puts)


async def _write_budget(connection: CommandContext, survey: Survey) -> int:
    """Return how many bytes compaction may write: at most half the free space, since old packs stay in the bins."""
    others = [one for one in await ask_peers(connection.link) if one.capacity and one.node != connection.home.node]
    room = await ask_room(connection.link)
    free = [room.room]
    if others and (copies := min(connection.facts.copies, len(others))):
        free.append(sum(one.free for one in others) // copies)
    budget = min(free) // 2
    return min(budget, window_size(room.room)) if survey.has_remote else budget


def _live_size(survey: Survey) -> int:
    return sum(use.alive for use in survey.usage.packs.values())


def _summary(survey: Survey, rewrites: list[Rewrite]) -> Compaction:
    return Compaction(
        packs=len(survey.usage.packs),
        size=sum(use.size for use in survey.usage.packs.values()),
        alive=_live_size(survey),
        rewritten=sum(len(one.packs) for one in rewrites),
        moved=sum(one.moved for one in rewrites),
        freed=sum(one.freed for one in rewrites),
        pinned=sum(use.size - use.alive for use in survey.usage.packs.values() if use.pinned and use.is_sparse),
    )
