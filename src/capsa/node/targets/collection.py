"""Delete from a target what has been in its bin for the period that is stored on it, and give the space back."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final

from capsa.core.batches import batched
from capsa.core.bucket.objects import OBJECTS
from capsa.core.bucket.writers import WRITERS
from capsa.core.claims import ReleaseNote
from capsa.core.control.targets import HeldBack
from capsa.core.ids import BlockId
from capsa.core.messages import LIST_MAX
from capsa.core.store.collection import Allowance
from capsa.core.targets.deletion import ripe_before
from capsa.core.targets.layout import RESERVE, STATES, UNFINISHED, prefix_of
from capsa.errors import NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.site import Site
from capsa.node.targets.update import UPKEEP_SECONDS, TargetUpdater
from capsa.stores.targets.contents import delete_files
from capsa.stores.targets.reserve import free_reserve
from capsa.stores.targets.store import TargetStore

_BINNED_AT_ONCE: Final = 500_000


class TargetCollector(Component):
    """Deletes only below this computer's prefix, and those of the computers that it replaces."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, registry: TargetRegistry, updater: TargetUpdater
    ) -> None:
        super().__init__(context)
        self._members = peers.members
        self._clocks = peers.clocks
        self._registry = registry
        self._updater = updater

    def is_due(self, site: Site, update: Progress) -> bool:
        """Whether a collection should follow an update: not if this computer lacks data, or its catalog may be old."""
        is_recent = 0 <= self._clock.now() - self._registry.get(site.id).last_collection < UPKEEP_SECONDS
        return not is_recent and self._is_safe(update)

    def _is_safe(self, update: Progress) -> bool:
        has_forks = any(owner == self._config.owner for owner, _ in self._members.open_forks())
        return not (update.lacking or update.elsewhere or update.was_ahead or has_forks or self._members.behind())

    async def held_back(self, site: Site, after: bytes) -> HeldBack:
        """Return the next claims whose releases a target has not got, and the catalogs that may still need them."""
        owner = self._config.owner
        async with self._updater.writing(site, compare=False) as (store, _, states):
            claims = await store.open_claims(owner, after, LIST_MAX)
            released = await self._storage.segments.released(owner, claims) - await self._updater.still_listed()
        found = [one for one in (states.newest, await states.last_complete()) if one] if released else []
        catalogs = tuple(dict.fromkeys(state.heads for _, state in found))
        return HeldBack(catalogs, tuple(sorted(released)), claims[-1] if claims else b"")

    async def make_room(self, site: Site, releases: Collection[ReleaseNote], progress: Progress) -> None:
        """If that is safe, give up the reserve of a full target until its next update, and write some releases."""
        if not self._is_safe(progress):
            return
        await site.drop_unwritten()  # or it would take the reserve's space
        await free_reserve(site.requests, (await self._updater.own_states(site)).prefix)
        async with self._updater.writing(site, compare=False) as (store, _, states):
            for note in releases:
                await store.release(note)
            now = self._clock.now()
            for some in batched(await store.collectable(now, limit=_BINNED_AT_ONCE), LIST_MAX):
                # A newer claim, as that of a moved file, may not have reached the target.
                claimed = {block for block, _ in await self._storage.segments.covering(some, self._config.owner)}
                if unneeded := [block for block in some if block not in claimed]:
                    await store.bin(unneeded, await states.binning_time(now))
            with suppress(NoSpaceError):  # what is in its bin already may go all the same
                await store.flush()

    async def collect(self, site: Site, bin_days: int, progress: Progress) -> None:
        """Collect right after the update that has made this `progress`, if that is safe."""
        if not self._is_safe(progress):
            return
        now = self._clock.now()
        ripe = ripe_before(now, self._registry.get(site.id).last_collection, bin_days)
        await self._clocks.ask()
        is_clock_confirmed = self._clocks.allowance(now) is Allowance.ALL
        async with self._updater.writing(site) as (store, prefix, states):
            with suppress(NoSpaceError):  # a full target takes no marker, from no process
                await store.hold()
            while blocks := await store.binned(ripe, retained=is_clock_confirmed):
                if not await self._discard(site, store, blocks):
                    break
            with suppress(NoSpaceError):
                await self._updater.unlist_spent_parts(site, store, states)
            while freed := await store.compact():
                progress.freed += freed
            with suppress(NoSpaceError):  # the spool keeps it for the next update
                await store.flush()
            for name in await states.outdated(now=now, ripe=ripe):
                await site.requests.delete(str(name))
            await self._delete_unfinished(site, prefix)
            await self._registry.change(site.id, last_collection=int(now), size=await store.size())
        if progress.is_finished:
            await self._delete_unused_prefixes(site, prefix, ripe)

    async def _discard(self, site: Site, store: TargetStore, blocks: Sequence[BlockId]) -> bool:
        """Delete blocks, except those that a put has just begun to rely on; return whether there were none of these."""
        places, claimed = self._storage.tier.places, set[BlockId]()
        for some in batched(blocks, LIST_MAX):
            relied_on = [block for block, targets in (await places.find(some)).items() if site.id in targets]
            await places.remove(site.id, relied_on)  # first: from now on, a put stores them again
            again = {block for block, _ in await self._storage.segments.covering(some, self._config.owner)}
            await places.add(site.id, {one: len(await store.get(one)) for one in again.intersection(relied_on)})
            await store.discard([block for block in some if block not in again], self._clock.now())
            claimed |= again
        return not claimed

    async def _delete_unfinished(self, site: Site, prefix: str) -> None:
        """Delete the files that were being written when the disk was pulled."""
        for folder in (STATES, f"{prefix}/{OBJECTS}", f"{prefix}/{WRITERS}", f"{prefix}/{RESERVE}"):
            await delete_files(
                site.requests, folder, lambda name: name.endswith(UNFINISHED) and prefix_of(name) == prefix
            )

    async def _delete_unused_prefixes(self, site: Site, used: str, ripe: float) -> None:
        """Delete the other prefixes of this computer and those that it replaces: the one in use has all their data."""
        if not (others := self._updater.own_prefixes() - {used}):
            return
        taken = self._registry.get(site.id).taken
        for prefix, states in (await site.states(others)).authentic.items():
            if states.newest is None or states.has_unreadable_newer:  # that state may list data that was not taken in
                continue
            if states.newest.name.time <= ripe and str(states.newest.name) in taken:
                for folder in (OBJECTS, WRITERS, RESERVE):
                    await delete_files(site.requests, f"{prefix}/{folder}")
                for name in states.up_to_newest():
                    await site.requests.delete(str(name))
                await site.forget([prefix])
