"""A removed shared access key stays removed when catalogs are unreadable, lost or merged."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.guard import CatalogContext
from capsa.client.shared_keys import check_removals_readable, read_shared_keys, record_key, record_removal
from capsa.core.access import AccessKey, Right
from capsa.core.shared_keys import SharedKey
from capsa.errors import IncompleteError
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import simulate
from tests.scenarios.gaps import household, leave_with_note, revoke_laptop

pytestmark = pytest.mark.full
KEY = AccessKey("app", "CAPSXAPP", "secret", (), frozenset(Right), is_shared=True)


async def add(client):
    await record_key(client.files.recorder, KEY, SeededEntropy(0, "nonce"))


async def remove(client):
    await record_removal(client.files.recorder, KEY.id)


async def read(client):
    await check_removals_readable(contents := await client.files.catalog.contents())
    return await read_shared_keys(contents)


def test_no_key_is_accepted_while_its_removal_may_be_in_an_unreadable_catalog():
    async def main(world):
        grid = await household(world)
        await grid.run("ann", add)
        await grid.run("laptop", remove)
        await grid.cut_power("laptop")
        assert isinstance(await grid.attempt("ann", read), IncompleteError)
        grid.start("laptop")
        await grid.wait_connected()
        await asyncio.sleep(10)
        assert await grid.run("ann", read) == [SharedKey(KEY, is_removed=True)]

    simulate(main, 0)


def test_revoking_the_host_with_the_unreadable_catalog_makes_the_keys_work_again():
    async def main(world):
        grid = await household(world)
        await grid.run("ann", add)
        await leave_with_note(grid)
        assert isinstance(await grid.attempt("ann", read), IncompleteError)
        await revoke_laptop(grid)
        assert await grid.run("ann", read) == [SharedKey(KEY, is_removed=False)]

    simulate(main, 0)


def test_no_key_is_accepted_while_an_offline_node_may_have_a_revoked_hosts_removal():
    async def main(world):
        grid = await household(world)
        await grid.run("ann", add)
        await grid.run("laptop", remove)
        for name in ("laptop", "ben"):
            await grid.cut_power(name)
        await revoke_laptop(grid)
        assert isinstance(await grid.attempt("ann", read), IncompleteError)

    simulate(main, 0)


def test_a_host_that_has_seen_a_removal_refuses_the_key_even_by_a_catalog_without_it(tmp_path, monkeypatch):
    async def at_once(function, *arguments):
        return function(*arguments)

    async def accepts(contents):
        await CatalogContext(None, contents).load_shared_keys(restarted := AccessKeys(tmp_path))
        return restarted.find(KEY.id) is not None

    async def work(client):
        await add(client)
        assert await accepts(earlier := await client.files.catalog.contents())
        await remove(client)
        assert not await accepts(await client.files.catalog.contents())
        assert not await accepts(earlier)

    async def main(world):
        await (await household(world)).run("ann", work)

    monkeypatch.setattr(asyncio, "to_thread", at_once)
    simulate(main, 0)
