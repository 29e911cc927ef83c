"""Delete from a target what has been in its bin for the period that is stored on it, and give the space back."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from capsa.core.batches import batched
from capsa.core.bucket.objects import OBJECTS
from capsa.core.bucket.writers import WRITERS
from capsa.core.ids import BlockId
from capsa.core.messages import LIST_MAX
from capsa.core.store.collection import Allowance
from capsa.core.targets.deletion import outdated_states, ripe_before
from capsa.core.targets.layout import STATES
from capsa.errors import NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.site import Site
from capsa.node.targets.update import UPKEEP_SECONDS, TargetUpdater
from capsa.stores.targets.contents import list_folder, list_states
from capsa.stores.targets.directory import UNFINISHED
from capsa.stores.targets.store import TargetStore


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
            while freed := await store.compact():
                progress.freed += freed
            with suppress(NoSpaceError):  # the spool keeps it for the next update
                await store.flush()
            for name in outdated_states(states, now=now, ripe=ripe):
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
        for folder in (STATES, f"{prefix}/{OBJECTS}", f"{prefix}/{WRITERS}"):
            async for name in list_folder(site.requests, folder):
                if name.endswith(UNFINISHED) and prefix in name.split("-")[0]:
                    await site.requests.delete(name)

    async def _delete_unused_prefixes(self, site: Site, used: str, ripe: float) -> None:
        """Delete the other prefixes of this computer and those that it replaces: the one in use has all their data."""
        states, taken = await list_states(site.requests), self._registry.get(site.id).taken
        for prefix in sorted(states.keys() & self._updater.own_prefixes() - {used}):
            if states[prefix][-1].time <= ripe and str(states[prefix][-1]) in taken:
                for folder in (OBJECTS, WRITERS):
                    async for name in list_folder(site.requests, f"{prefix}/{folder}"):
                        await site.requests.delete(name)
                for state in states[prefix]:
                    await site.requests.delete(str(state))
                await site.forget([prefix])
