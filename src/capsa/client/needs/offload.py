"""Offload files: have other nodes hold all copies, and delete the local copy. Also undo this."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.client.catalog.contents import CatalogView
from capsa.client.copies.counts import BATCH_MAX, ask_copies, is_own
from capsa.client.link import ControlClient
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.snapshots import read_snapshots
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.control.claims import BATCH_SIZE, SnapshotClaims
from capsa.core.control.status import Status, StatusReply
from capsa.core.copies.offload import (
    PAGE_BLOCK_SIZE_MAX,
    TINY_SIZE_MAX,
    Offload,
    OffloadReply,
    OffloadStep,
    RoomReply,
    TellRoom,
)
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, NotFoundError, UnreachableError

_TOGETHER: Final = 256
_SIZE_TOGETHER: Final = 1024 * 1024 * 1024
"""The size in bytes at which a batch of files is offloaded. Small files share requests, and a failure costs little."""
_ORDINALS: Final = ("second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth")


class Offloaded(Struct, frozen=True):
    """The outcome of offloading one stored file, or of fetching it back."""

    path: str
    size: int = 0
    """The total size of the versions that were offloaded or fetched back, in bytes."""
    stays: str = ""
    """Why the file was skipped: "small", or "device" if another computer stored it; otherwise empty."""
    error: CapsaError | None = None


class _File(Struct, frozen=True):
    """A stored path, and those of its versions that can be offloaded."""

    path: str
    versions: tuple[VersionEntry, ...]
    in_snapshots: frozenset[ClaimId] = frozenset()
    """The claims by which snapshots keep the same data."""

    @property
    def size(self) -> int:
        return sum(version.size for version in self.versions)

    @property
    def claims(self) -> set[ClaimId]:
        return {version.claim for version in self.versions}

    @property
    def all_claims(self) -> set[ClaimId]:
        return self.claims | self.in_snapshots


class _UnderReplicated(Struct):
    """The claims with too few remote copies to be offloaded, and the node's last reply that reported any."""

    claims: set[ClaimId] = field(default_factory=set)
    reply: OffloadReply = OffloadReply()


class FileOffloader:
    """Frees disk space by deleting the local copies of stored files, once other nodes have them.

    It handles the files that this computer stored, or took over from a revoked computer.
    """

    def __init__(
        self,
        link: ControlClient,
        contents: CatalogView,
        *,
        home: NodeId,
        undo: bool = False,
        dry_run: bool = False,
        progress: Callable[[int], None] = lambda size: None,
        small: int = PAGE_BLOCK_SIZE_MAX,
    ) -> None:
        """Prepare to offload files or, with `undo`, to fetch them back.

        `progress` is called with numbers of bytes. Files of up to `small` bytes keep their local copy.
        """
        self._link = link
        self._contents = contents
        self._home = home
        self._undo = undo
        self._dry_run = dry_run
        self._progress = progress
        self._small = small
        self._own: dict[NodeId, bool] = {}

    def offload(self, paths: Sequence[str]) -> AsyncIterator[Offloaded]:
        """Delete the local copies of all versions of each path, once other nodes have them; yield the outcomes.

        A failed path does not stop the others.
        """

        async def named() -> AsyncIterator[PathView]:
            for some in batched(dict.fromkeys(paths), _TOGETHER):
                for view in (await self._contents.look_up_all(some)).values():
                    yield view

        return self._offload_all(named())

    def offload_under(self, selection: Selection) -> AsyncIterator[Offloaded]:
        """Delete the local copies of the selected files, once other nodes have them; yield an outcome for each."""
        return self._offload_all(view async for view in self._contents.scan_folder(selection.path) if view.versions)

    async def claims_of(self, views: Iterable[PathView]) -> list[ClaimId]:
        """Return the claims, including those of snapshots, that keep the local copies of these files."""
        files = [one for view in views if view.versions and isinstance(one := await self._select(view), _File)]
        return [claim for file in await self._with_snapshots(files) for claim in sorted(file.all_claims)]

    async def _offload_all(self, views: AsyncIterator[PathView]) -> AsyncIterator[Offloaded]:
        batch: list[_File | Offloaded] = []
        size = 0
        async for view in views:
            batch.append(one := await self._select(view))
            size += one.size
            if len(batch) == _TOGETHER or size >= _SIZE_TOGETHER:
                for outcome in await self._finish(batch):
                    yield outcome
                batch, size = [], 0
        for outcome in await self._finish(batch):
            yield outcome

    async def _select(self, view: PathView) -> _File | Offloaded:
        """Return the versions of a path to offload or fetch back, or the final outcome if there is nothing to do."""
        if not view.versions:
            return Offloaded(view.path, error=await self._nothing(view.path))
        for device in {version.dot.device for version in view.versions} - self._own.keys():
            self._own[device] = await is_own(self._link, device, home=self._home)
        large = [version for version in view.versions if self._is_large(version)]
        own = tuple(version for version in large if self._own[version.dot.device])
        # Small files are never offloaded, but they too lack a local copy if they were inherited or a backup dropped it.
        if self._undo:
            small = [one for one in view.versions if not self._is_large(one) and self._own[one.dot.device]]
            mine = tuple(one.claim for one in small if one.dot.device == self._home and one.size > TINY_SIZE_MAX)
            without_local_copy = mine and (await ask_room(self._link, mine[:BATCH_MAX])).without_local_copy
            own += tuple(one for one in small if without_local_copy or one.dot.device != self._home)
        if not own:
            return Offloaded(view.path, stays="device" if large else "small")
        return _File(view.path, own)

    def _is_large(self, version: VersionEntry) -> bool:
        """Whether a version is worth offloading, because it or the pack that contains it is large."""
        return max(version.size, version.packing.pack_size if version.packing else 0) > self._small

    async def _finish(self, batch: Sequence[_File | Offloaded]) -> list[Offloaded]:
        inherited = [v for one in batch if isinstance(one, _File) for v in one.versions if v.dot.device != self._home]
        found = await ask_copies(self._link, inherited, home=self._home, prove=False)
        unknown = {copies.version.key for copies in found if not copies.counted}
        batch = [
            Offloaded(one.path, error=_unknown("it was left unchanged")) if one.path in unknown else one
            for one in batch
        ]
        files = [one for one in batch if isinstance(one, _File)]
        done = iter(await self._carry_out(await self._with_snapshots(files)) if files else ())
        return [next(done) if isinstance(one, _File) else one for one in batch]

    async def _with_snapshots(self, files: Sequence[_File]) -> list[_File]:
        """Add to each file the claims of snapshots on its data, which would otherwise keep the local copy."""
        found: defaultdict[str, set[ClaimId]] = defaultdict(set)
        versions = [(version, file.path) for file in files for version in file.versions]
        # Among inherited claims on the same packs, the node cannot tell those of snapshots from those of other files.
        snapshots = await read_snapshots(self._link, self._contents) if versions else []
        others = {one.device for one in snapshots} - {self._home}
        revoked = {device for device in sorted(others) if await is_own(self._link, device, home=self._home)}
        pages = await ListingPages.read(self._link, [one.record.listing for one in snapshots if one.device in revoked])
        for some in batched(versions, _TOGETHER):
            shown = pages.versions(PathRange.only(path) for _, path in some)
            batches = tuple(sorted({version.claim[:BATCH_SIZE] async for version, _ in shown})[:LIST_MAX])
            asked = SnapshotClaims(
                tuple(one.claim for one, _ in some), tuple(one.root for one, _ in some), b"", batches
            )
            while True:
                reply = await self._link.ask(asked)
                for claim, place in zip(reply.claims, reply.places, strict=True):
                    found[some[place][1]].add(ClaimId(claim))
                if len(reply.claims) < LIST_MAX:
                    break
                asked = replace(asked, after=reply.claims[-1])
        return [replace(file, in_snapshots=frozenset(found[file.path])) for file in files]

    async def _nothing(self, path: str) -> NotFoundError:
        if await self._contents.is_folder(path):
            return NotFoundError(
                f"{path} is a folder, not a file.",
                at_terminal("`capsa offload -r {path}` offloads all in it.", path=path),
            )
        return nothing_under(path)

    async def _carry_out(self, files: Sequence[_File]) -> list[Offloaded]:
        versions = [version for file in files for version in file.versions]
        claims = [claim for file in files for claim in sorted(file.all_claims)]
        before = await self._find_offloaded(versions)
        if self._undo:
            before |= await self._find_on_targets(versions)
        if self._dry_run:
            return [self._done(file, before) for file in files]
        if self._undo:
            try:
                await self._take(OffloadStep.RETURN, claims)
            except (NotFoundError, UnreachableError) as error:
                # Try each file separately, to find out which of them fails.
                if len(files) == 1:
                    return [Offloaded(files[0].path, error=error)]
                return [outcome for file in files for outcome in await self._carry_out([file])]
            return [self._done(file, before) for file in files]
        short = await self._take(OffloadStep.SPREAD, [claim for claim in claims if claim not in before])
        refused = {claim for file in files if not short.claims.isdisjoint(file.all_claims) for claim in file.all_claims}
        # Cancel the offload of the files with too few copies. None of their local blocks was deleted yet.
        await self._take(OffloadStep.RETURN, sorted(refused - before))
        left = await self._take(OffloadStep.FREE, [claim for claim in claims if claim not in refused])
        offloaded = await self._find_offloaded(versions)
        outcomes, status = [], await self._link.ask(Status())
        has_only_targets = await self._has_only_targets()
        for file in files:
            if file.claims <= offloaded and left.claims.isdisjoint(file.all_claims):
                outcomes.append(self._done(file, before))
            elif has_only_targets:
                outcomes.append(Offloaded(file.path, error=_no_other_nodes()))
            else:
                kept = not file.claims <= offloaded
                outcomes.append(
                    Offloaded(file.path, error=_too_few((short if kept else left).reply, status, kept=kept))
                )
        return outcomes

    def _done(self, file: _File, before: set[ClaimId]) -> Offloaded:
        """Return the outcome for a file that succeeded. `before` has the claims that were offloaded beforehand."""
        changed = (version.size for version in file.versions if (version.claim in before) is self._undo)
        return Offloaded(file.path, sum(changed))

    async def _find_offloaded(self, versions: Sequence[VersionEntry]) -> set[ClaimId]:
        found = await ask_copies(self._link, versions, home=self._home)
        return {copies.version.claim for copies in found if copies.offloaded}

    async def _has_only_targets(self) -> bool:
        """Whether targets take the place of the local copy, because the network has no other node."""
        return (await ask_room(self._link)).to_targets

    async def _find_on_targets(self, versions: Sequence[VersionEntry]) -> set[ClaimId]:
        """Return the claims of the versions whose local copy was dropped because backup targets have the content.

        The node does not count these as offloaded.
        """
        if not await self._has_only_targets():
            return set()
        return {one.claim for one in versions if (await ask_room(self._link, [one.claim])).without_local_copy}

    async def _take(self, step: OffloadStep, claims: Sequence[ClaimId]) -> _UnderReplicated:
        """Have the node run one step of offloading: make remote copies, delete local copies, or fetch them back.

        Returns the claims that have too few remote copies.
        """
        short = _UnderReplicated()
        for some in batched(claims, BATCH_MAX):
            part = 0
            while True:
                reply = await self._link.ask(Offload(tuple(some), step, part))
                if step is not OffloadStep.FREE:
                    self._progress(reply.size)
                if reply.short:
                    short.claims |= {some[place] for place in reply.short if place < len(some)}
                    short.reply = reply
                if not reply.part:
                    break
                part = reply.part
        return short


async def ask_room(link: ControlClient, claims: Sequence[ClaimId] = ()) -> RoomReply:
    """Ask the local node for its free disk space, and whether the claims' local copies were dropped."""
    return await link.ask(TellRoom(tuple(claims)))


def _unknown(what: str) -> UnreachableError:
    return UnreachableError(f"Its copies are not known, so {what}.", advise("Run `capsa repair`, then try again."))


def _no_other_nodes() -> UnreachableError:
    return UnreachableError(
        "Offloading needs other nodes, so nothing was deleted here.",
        advise("To keep a backup only on your targets, run: `capsa backup FOLDER --local-copy no`"),
    )


def _too_few(reply: OffloadReply, status: StatusReply, *, kept: bool) -> UnreachableError:
    what = "nothing was deleted here" if kept else "some of it is still here"
    if not reply.wanted:
        return _unknown(what)
    nodes = count_of(reply.wanted, "other node")
    return UnreachableError(
        f"It needs to be on {nodes}, but is on {reply.durable}, so {what}.", advice_for(reply, status)
    )


def advice_for(reply: OffloadReply, status: StatusReply) -> str:
    """Return what to do if too few other nodes have copies."""
    hint = "Switch on more of the other nodes, invite members, or have them free some space."
    if (lacking := reply.wanted - status.alive - status.suspect - status.gone) > 0:
        is_next = lacking == 1 and reply.wanted <= len(_ORDINALS)
        members = f"a {_ORDINALS[reply.wanted - 1]} member" if is_next else count_of(lacking, "more member")
        hint = f"You need {members}, or fewer copies."
    elif reply.away:
        hint = f"Try again when they are online: {', '.join(line.name for line in reply.away)}."
    return hint
