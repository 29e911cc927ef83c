"""Simulated computers of one owner with a bucket, on which days can pass."""

from __future__ import annotations

from collections import Counter

from capsa.api.lifecycle import passes
from capsa.api.lifecycle.buckets import set_lifecycle
from capsa.api.view.top_folders import make_top_folder
from capsa.core.access import LOCAL_ID_PREFIX, AccessKey, Right
from capsa.core.catalog.labels import FolderRules, Labels, Versioning
from capsa.errors import CapsaError
from capsa.runtime import concurrently
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.programs import Programs, in_one_piece
from capsa.testing.world.world import simulate

DAY = 86400
KEY = AccessKey("app", LOCAL_ID_PREFIX + "APP", "secret", (), frozenset(Right), longest_lock=30 * DAY)
TAGS = (("state", "old"),)


class Store(Servers):
    """Computers with a bucket `b`. The first day is day 0."""

    async def begin(self, servers, versioning):
        for home in servers:
            self.grid.change(home, is_server=True)
        await self.gather()
        await self.settle()
        self.programs = Programs(self, Counter(), KEY)
        self.first_midnight = self.host("a").clock.now() // DAY * DAY
        self.set_day(0.5)
        await self.ask("a", lambda view: make_top_folder(view, "b", FolderRules(versioning)))

    def set_day(self, day, *homes):
        for clock in (self.host(home).clock for home in homes or self.homes):
            clock.offset += self.first_midnight + day * DAY - clock.now()

    async def ask(self, home, work):
        if isinstance(outcome := await self.programs.ask(home, work), CapsaError):
            raise outcome
        return outcome

    async def set_rules(self, *rules, home="a"):
        await self.ask(home, lambda view: set_lifecycle(view, "b", rules))

    async def write(self, *keys, home="a", retain_until=0):
        async def write(view, key):
            labels, data = Labels(md5=bytes(16), tags=TAGS), in_one_piece(key.encode())
            await view.write(f"b/{key}", data, len, lambda: labels, retain_until=retain_until)

        await self.ask(home, lambda view: concurrently(write(view, key) for key in keys))

    async def apply(self, home="a"):
        return await self.ask(home, lambda view: passes.apply_rules(view.sight.connection))

    async def keys(self, home="a", *, history=False):
        found = await self.ask(home, lambda view: view.listing("b/", "", "", 1000, history=history))
        return [one.name.removeprefix("b/") for one in found for _ in one.layers]

    async def keys_on(self, *days, home="a", history=False):
        """Apply the rules on each of the days, and return what is left."""
        for day in days:
            self.set_day(day)
            await self.apply(home)
        return await self.keys(home, history=history)


def run_in_store(scratch, homes="a b c", servers=None, versioning=Versioning.UNSET):
    def decorate(story):
        async def main(world):
            store = Store(world, homes.split(), min(1, len(homes.split()) - 1), scratch)
            await store.begin((homes if servers is None else servers).split(), versioning)
            await story(store)

        simulate(main, 0)

    return decorate
