"""Add entries to this device's catalog, one command at a time, and publish the new head."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from typing import Final, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.catalog.contents import LastingPages
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads, read_contents
from capsa.client.claim.signer import Block, OpenClaim, Signer, keep_small
from capsa.client.commit import forks
from capsa.client.commit.folds import TakenOver, fewer, take_over
from capsa.client.commit.holders import NoHolderError, is_alone, require_target
from capsa.client.commit.salvage import Salvage
from capsa.client.copies.replication import find_irreplaceable
from capsa.client.link import ControlClient
from capsa.client.members import ask_forms
from capsa.core.batches import batched
from capsa.core.catalog.chains import ChainReply, ChangeChain, TellChain, closing_heads, new_chain
from capsa.core.catalog.entries import MOVED, REMOVES_MAX, Dot, Entry, RemovalEntry, VersionEntry
from capsa.core.catalog.folds import FOLDS_MAX, Fold, seen_by
from capsa.core.catalog.heads import Head, make_head
from capsa.core.catalog.histories import Layer
from capsa.core.catalog.notes import is_note
from capsa.core.catalog.pages import NewPage
from capsa.core.catalog.update import Update, insert
from capsa.core.claims import RELEASE_CLAIMS_MAX, make_release, page_claim
from capsa.core.conflicts import as_tracked, is_tracked, note_for_write
from capsa.core.control.commands import (
    RELEASES_MAX,
    CancelRelease,
    Done,
    EndClaims,
    FreeHeadLock,
    HeadLockTaken,
    HeadPublished,
    PublishHead,
    ScheduleRelease,
    TakeHeadLock,
)
from capsa.core.control.packs import AllowedFormats
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId, NodeId
from capsa.core.keys import ENTROPY_SIZE
from capsa.errors import (
    CapsaError,
    DeadlineError,
    IntegrityError,
    LostConnectionError,
    NoSpaceError,
    UnknownKindError,
    UnreachableError,
)
from capsa.net.session import Session
from capsa.runtime import Clock, Entropy

RELEASED_MAX: Final = RELEASES_MAX * RELEASE_CLAIMS_MAX
"""Claims released with one head."""
_TRIES: Final = 3
_WAITING_PAGES: Final = 64
"""Replaced pages that one head after the other may leave for a later one to release."""

T = TypeVar("T")


class Replaced(Struct, frozen=True):
    """A claim, and the new claim of the same bytes that replaces it."""

    claim: ClaimId
    successor: ClaimId


class RecordUpdate(Struct, frozen=True):
    """New records of snapshots or schedules, and the claims of the needed ones that they replace.

    They count as pages of the catalog. So a head is complete only when the new records have their copies, and the old
    ones are kept for as long as other computers may fall back on a head that names them.
    """

    written: Sequence[NewPage] = ()
    replaced: Sequence[ClaimId] = ()


_NO_RECORDS: Final = RecordUpdate()


class HeadSpread(Struct, frozen=True):
    """How many nodes know of a new head's entries, including the home, and whether its releases are withheld.

    `known_by` is the least number that have the new catalog pages (or all, if those have all wanted copies) and the
    head. Nodes that have only a file's blocks do not know that they are a file.
    """

    known_by: int
    withheld: bool


class Cargo(Protocol):
    """Small files that go with the pages of their head, in one message and one claim part."""

    async def send(self, blocks: Sequence[Block], claims: Sequence[OpenClaim]) -> None:
        """Store and claim them with these pages, or raise."""
        ...


class Recorder:
    """Writes the owner's catalog from this home, one transaction at a time."""

    def __init__(
        self,
        link: ControlClient,
        owner: Owner,
        signer: Signer,
        *,
        clock: Clock,
        entropy: Entropy,
        packs: bool = False,
        pages: LastingPages | None = None,
    ) -> None:
        """Without `packs`, only forms are written that every capsa reads. `pages` may be shared with readers."""
        self._forms = None if packs else AllowedFormats()
        self.link = link
        self.owner = owner
        self.signer = signer
        self.clock = clock
        self._entropy = entropy
        self._pages = pages or LastingPages()

    async def contents(self) -> CurrentContents:
        """Return the catalog as it is now."""
        return await read_contents(self.link, self.owner, self._pages)

    async def forms(self) -> AllowedFormats:
        """Return for whom packs and compact pages may be written."""
        if self._forms is None:
            self._forms = await ask_forms(self.link)
        return self._forms

    async def transact(self, work: Callable[[CatalogTransaction], Awaitable[T]]) -> T:
        """Do `work` while no other command writes from this home. Repeats all of it if the node restarts."""
        async with self.link.recording:
            for _ in range(_TRIES - 1):
                with suppress(LostConnectionError):
                    return await self._once(work)
            return await self._once(work)

    async def salvage(self) -> None:
        """Copy what is left of damaged catalogs of revoked devices now, as each transaction does first."""
        if (await self.contents()).partial:
            await self.transact(lambda _: asyncio.sleep(0))

    async def supersede(self) -> None:
        """Supersede a withdrawn head now, from within its transaction. If this fails, the next transaction does it."""
        with suppress(CapsaError):
            await self._once(lambda _: asyncio.sleep(0))

    async def _once(self, work: Callable[[CatalogTransaction], Awaitable[T]]) -> T:
        salvage = Salvage()
        while True:
            taken, _, session = await self.link.call(TakeHeadLock(), HeadLockTaken)
            try:
                heads = [*taken.heads, *(await ask_heads(self.link, taken.last) if taken.last else ())]
                before = await CurrentContents(self.link, self.owner, heads, self._pages).read()
                reply = await self._ask_chain()
                chain = NodeId(reply.device)
                if forks.has_forked(before, chain):
                    await self._change_chain(session)
                    continue
                transaction = CatalogTransaction(self, before, taken, session, chain)
                try:
                    if taken.offered:  # the unchanged catalog supersedes that head, and releases its pages
                        superseding = CatalogTransaction(self, before, taken, session, chain)
                        superseding.ended += map(ClaimId, taken.offered)
                        await superseding.merge([])
                        continue
                    if await transaction.join_branches(reply.ended):
                        continue
                    if shares := await salvage.next_shares(before, taken, chain):
                        await transaction.merge(shares, may_use_reserve=False)  # `work` may need it
                        continue
                except NoSpaceError:
                    pass  # `work` may be the removal that makes space; all branches are read until they are joined
                return await work(transaction)
            finally:
                with suppress(LostConnectionError):  # a lost session frees the lock by itself
                    await self.link.ask_on(session, FreeHeadLock(), Done)

    async def _ask_chain(self) -> ChainReply:
        """Return which chain this home signs: its node's own, unless that has forked."""
        try:
            return await self.link.ask(TellChain(), ChainReply)
        except UnknownKindError:  # a node of an older capsa still runs
            return ChainReply(self.owner.device)

    async def _change_chain(self, session: Session) -> None:
        """Make a new chain, and have the home's node keep it before a head is signed."""
        seed, created = self._entropy.take(ENTROPY_SIZE), int(self.clock.now())
        device, statements = new_chain(self.owner.keys, self.owner.network, self.owner.device, seed, created)
        await self.link.ask_on(session, ChangeChain(device, statements), Done)

    async def store_pages(
        self, pages: Sequence[NewPage], *, may_use_reserve: bool = True, cargo: Cargo | None = None
    ) -> int:
        """Store pages, each under its own claim; return the durable copies of the worst one, including the home's."""
        copies = self.owner.copies
        if not pages:  # as when what is taken over was there already
            return Redundancy(copies).wanted
        blocks = [*map(Block.of, pages)]
        claims = [OpenClaim(page.claim, copies, 0, [block.sized]) for page, block in zip(pages, blocks, strict=True)]
        if cargo is not None:
            await cargo.send(blocks, claims)
        else:
            await keep_small(self.link, pages[0].claim, copies, blocks, record=may_use_reserve)
            await self.signer.commit_all(claims)
        return min(claim.durable for claim in claims)

    def follow(self, update: Update) -> None:
        """Keep the pages of a new tree in place of the old ones: the next transaction begins with them."""
        for old in update.replaced:
            self._pages.drop(old.id)
        for new, page in zip(update.pages, update.opened, strict=True):
            self._pages.add(new.id, page)

    async def release(self, claims: Sequence[ClaimId]) -> None:
        """Release claims that no catalog names."""
        for note in self.releases(claims):
            await self.link.ask(EndClaims(note), Done)

    def releases(self, claims: Sequence[ClaimId]) -> list[bytes]:
        """Sign releases of claims, as many as necessary."""
        keys, network = self.owner.keys.signing, self.owner.network
        return [make_release(keys, network, batch).signed for batch in batched(claims, RELEASE_CLAIMS_MAX)]

    async def retire(self, replaced: Sequence[Replaced]) -> None:
        """Have the home's node release claims once those that replace them have all their copies."""
        for batch in batched(replaced, RELEASE_CLAIMS_MAX):
            claims, successors = tuple(one.claim for one in batch), tuple(one.successor for one in batch)
            await self.link.ask(ScheduleRelease(claims, successors), Done)

    async def reprieve(self, claims: Sequence[ClaimId]) -> None:
        """Have the home's node keep claims that it took for stale."""
        for batch in batched(claims, RELEASE_CLAIMS_MAX):
            await self.link.ask(CancelRelease(tuple(batch)), Done)

    def new_claim(self) -> ClaimId:
        """Return a new random claim id."""
        return ClaimId(self._entropy.take(CLAIM_ID_SIZE))


class CatalogTransaction:
    """One new head after the catalog `before`: add its entries, then `publish` it. Every change is made this way."""

    def __init__(
        self, recorder: Recorder, before: CurrentContents, taken: HeadLockTaken, session: Session, chain: NodeId
    ) -> None:
        """Build on what is known `before`; the head is one of the device `chain`."""
        self.before = before
        self.chain = chain
        self._recorder = recorder
        self._taken = taken
        self._session = session
        self.entries: list[Entry] = []
        self.ended: list[ClaimId] = []
        """The claims to release as soon as another node has the head: with its replaced pages, `RELEASED_MAX`."""
        self._copied: Sequence[Entry] = ()
        self._superseded: list[Replaced] = []
        self._retired: list[Replaced] = []

    @property
    def lamport(self) -> int:
        """Return the time of the new entries."""
        return self.before.lamport + 1

    @property
    def revoked(self) -> Collection[bytes]:
        """Return the owner's devices that were revoked."""
        return self._taken.revoked

    @property
    def next_dot(self) -> Dot:
        """Return the name of the next entry."""
        return Dot(self._recorder.owner.device, self._taken.sequence, len(self.entries))

    def add_version(self, version: VersionEntry, lamport: int | None = None) -> VersionEntry:
        """Add a version, and return it with its dot. With an earlier `lamport`, it takes that place in the history."""
        is_write = lamport is None and not (version.is_snapshot or version.is_folder_metadata)
        dot = as_tracked(self.next_dot) if is_write and self._taken.has_other_writers else self.next_dot
        entry = replace(version, dot=dot, lamport=self.lamport if lamport is None else lamport)
        self.entries.append(entry)
        return entry

    def add_removal(self, key: str, dots: Iterable[Dot], *, unlisted: bool = False) -> None:
        """Add the entries that name some dots of a key; if `unlisted` as moved, so that no bin shows them."""
        mark = (MOVED,) if unlisted else ()
        for some in batched(dots, REMOVES_MAX - len(mark)):
            self.entries.append(RemovalEntry(key, self.next_dot, self.lamport, (*mark, *some)))

    def remove(self, key: str, layers: Collection[Layer], *, unlisted: bool = False, release: bool = True) -> None:
        """Remove versions or markers of a key, and `release` the claims of the versions."""
        self.add_removal(key, sorted({one.dot for one in layers}), unlisted=unlisted)
        self.ended += [one.claim for one in layers if release and isinstance(one, VersionEntry)]

    def replace_claim(self, old: ClaimId, new: ClaimId, *, at_once: bool = True) -> None:
        """Release a claim of the same bytes as a new one, when that has its copies.

        That is `at_once` only if the new claim can replace the old one now, and all pages have their copies.
        """
        (self._superseded if at_once else self._retired).append(Replaced(old, new))

    async def publish(
        self,
        *,
        records: RecordUpdate = _NO_RECORDS,
        renewing: bool = False,
        cargo: Cargo | None = None,
        more_follow: bool = False,
        needs_holder: bool = False,
        needs_target: bool = False,
    ) -> HeadSpread | None:
        """Publish the new head, unless it has no entries. The claims of its versions then count as recorded.

        Replaced pages are released at once, or kept until a later head for as long as somebody may need them; if
        `more_follow`, until they are worth a release. Some entries of the owner's silent devices are merged with the
        new ones (`capsa.client.commit.folds`).

        Raises `IncompleteError` if the catalog has gaps and an entry removes something, unless this is only `renewing`
        what this device wrote itself. If it `needs_holder` and the owner wants copies, the catalog changes only once
        a holder has the head and its new pages (`capsa.client.commit.holders`); otherwise `NoHolderError` is raised.
        If it `needs_target`, because no other node has some of its files, that holder must be a target.
        """
        if not self.entries:
            return None
        removes = any(isinstance(entry, RemovalEntry) and not is_note(entry) for entry in self.entries)
        if not renewing and (self.ended or self._superseded or removes):
            self.before.check_whole("Nothing can be removed now")
        await self._note_seen_versions()
        waiting = await find_irreplaceable(
            self._recorder.link, [(one.claim, one.successor) for one in self._superseded]
        )
        self._retired += [one for one in self._superseded if one.claim in waiting]
        self._superseded = [one for one in self._superseded if one.claim not in waiting]
        # Before the head: if that fails, the node finds these claims in the catalog, and keeps them.
        await self._recorder.retire(self._retired)
        shares = await take_over(self.before, self._taken, self.chain, self._recorder.clock.now())
        needs_holder = needs_target or (needs_holder and self._recorder.owner.copies > 0)
        return await self._publish(
            shares, records, cargo=cargo, more_follow=more_follow, needs_holder=needs_holder, needs_target=needs_target
        )

    async def _note_seen_versions(self) -> None:
        """Record which versions of other computers the new ones follow (`capsa.core.conflicts`)."""
        keys = [one.key for one in self.entries if isinstance(one, VersionEntry) and is_tracked(one)]
        for key, view in (await self.before.look_up_all(keys)).items():
            self.add_removal(key, note_for_write(view, self._recorder.owner.device))

    async def join_branches(self, ended: Sequence[bytes]) -> bool:
        """Copy entries from a branch of a forked catalog; close the `ended` chains when nothing of them remains.

        Returns whether a head was published, after which the head lock must be taken again.
        """
        before, owner = self.before, self._recorder.owner
        newest = before.newest.get(self.chain)
        is_complete = newest is not None and newest.digest == self._taken.complete
        if ended and is_complete and not forks.open_heads(before, ended):
            ends = (head.signed for one in ended for head in closing_heads(owner.keys, owner.network, NodeId(one)))
            await self._recorder.link.ask_on(self._session, ChangeChain(ends=tuple(ends)), Done)
        shares = await forks.take_over_branch(before, self._taken, self.chain, ended)
        if shares:
            await self.merge(shares)
        return bool(shares)

    async def merge(self, shares: Sequence[TakenOver], *, may_use_reserve: bool = True) -> None:
        """Publish a head that only takes over entries of other catalogs."""
        await self._publish(shares, may_use_reserve=may_use_reserve)

    async def copy_in(self, entries: Sequence[Entry]) -> None:
        """Publish a head that only copies some entries of other catalogs, as they are."""
        self._copied = entries
        await self._publish((), may_use_reserve=False)

    async def _publish(
        self,
        shares: Sequence[TakenOver],
        records: RecordUpdate = _NO_RECORDS,
        *,
        may_use_reserve: bool = True,
        cargo: Cargo | None = None,
        more_follow: bool = False,
        needs_holder: bool = False,
        needs_target: bool = False,
    ) -> HeadSpread:
        recorder, owner, entries, superseded = self._recorder, self._recorder.owner, self.entries, self._superseded
        update, folds = await self._insert(entries, shares)
        folds = [*folds, *forks.settled(self.before, self.chain)][:FOLDS_MAX]
        written = [*records.written, *update.pages]
        copies = await self._recorder.store_pages(written, may_use_reserve=may_use_reserve, cargo=cargo)
        if needs_holder and not needs_target and is_alone(owner.copies, copies):
            try:
                await require_target(recorder.link, entries[0].key)
            except NoHolderError:
                await recorder.release([page.claim for page in written])
                raise
            needs_target = True
        complete = copies > owner.copies and self._builds_on_complete
        claims = list(self.ended)
        if complete:  # else others may fall back to an earlier head
            claims += [one.claim for one in superseded]
        else:
            await recorder.retire(superseded)
        replaced = [*records.replaced, *(page.claim for page in update.replaced)]
        if claims or not (more_follow and self._can_wait(replaced)):
            if complete:
                claims, replaced = [*claims, *replaced], []
            claims += [ClaimId(claim) for claim in self._taken.due[: RELEASED_MAX - len(claims)]]
        head = self._next_head(update)
        publish = PublishHead(
            head.signed,
            tuple(entry.claim for entry in entries if isinstance(entry, VersionEntry)),
            complete,
            tuple(recorder.releases(claims)),
            written=tuple(page.claim for page in written),
            replaced=tuple(replaced),
            folds=tuple(folds),
            needs_holder=needs_holder,
            needs_target=needs_target,
        )
        published = await self._hand_over(publish)
        recorder.link.on_recorded(owner.keys)
        recorder.link.on_entries(entries)
        recorder.follow(update)
        known = 1 + published.members
        return HeadSpread(known if complete else min(copies, known), published.withheld)

    async def _hand_over(self, request: PublishHead) -> HeadPublished:
        try:
            # Only over the session that holds the lock: if another command had got the lock meanwhile, this head would
            # be the older one, and its entries would be reported as stored, but be in no catalog.
            published = await self._recorder.link.ask_on(self._session, request, HeadPublished)
        except CapsaError as error:
            if not request.needs_holder or isinstance(error, LostConnectionError | DeadlineError):
                raise
            await self._recorder.supersede()
            if not isinstance(error, UnreachableError):
                raise
            reason = error.message if request.needs_target else ""
            raise NoHolderError(self.entries[0].key, reason, error.advice) from None
        # A node of an older capsa, which offers no head, may still be running.
        if request.needs_holder and not request.needs_target and not published.members:
            raise NoHolderError(self.entries[0].key)
        return published

    def _can_wait(self, replaced: Sequence[ClaimId]) -> bool:
        """Whether the node would remember these pages, and they are too few for a release of their own."""
        return self._taken.keeps_replaced and len(replaced) + len(self._taken.due) < _WAITING_PAGES

    async def _insert(self, entries: Sequence[Entry], shares: Sequence[TakenOver]) -> tuple[Update, list[Fold]]:
        """Return the new tree, and what it merges from other devices."""
        recorder, owner = self._recorder, self._recorder.owner
        while True:
            steps = insert(
                self.before.roots.get(self.chain),
                entries,
                taken=[*self._copied, *(entry for share in shares for entry in share.entries)],
                secret=owner.keys.convergence,
                new_claim=lambda: page_claim(recorder.new_claim()),
                compact=(await recorder.forms()).for_owner,
            )
            try:
                return await self.before.drive(steps), [share.fold for share in shares]
            except IntegrityError:
                if not any(share.entries for share in shares):
                    raise
                shares = fewer(shares)

    @property
    def _builds_on_complete(self) -> bool:
        """Whether all pages of the catalog as it was have their copies: the new one needs most of them, too."""
        previous = self.before.newest.get(self.chain)
        return previous is None or previous.digest == self._taken.complete

    def _next_head(self, update: Update) -> Head:
        before, taken, owner = self.before, self._taken, self._recorder.owner
        previous = before.newest.get(self.chain)
        fallback = None
        if previous is not None:
            fallback = previous.ref if self._builds_on_complete else previous.complete
        return make_head(
            owner.keys,
            owner.network,
            device=self.chain,
            sequence=taken.sequence,
            lamport=self.lamport,
            previous=previous.ref if previous else None,
            root=update.root,
            entries=update.entries,
            complete=fallback,
            seen=seen_by(before.newest.values(), self.chain),
            created=int(self._recorder.clock.now()),
        )
