"""Bucket policies on computers without a quorum, which may be apart or lost."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.api.backup.overlaps import keep_private
from capsa.api.view.public import remove_policy, set_policy
from capsa.api.view.top_folders import change_rules
from capsa.client.bucket_policies import read_policies
from capsa.core.catalog.labels import Versioning
from capsa.core.public.policy import parse_policy
from capsa.errors import UnreachableError
from tests.frontends.s3.policies import download_policy
from tests.scenarios.programs import in_street

POLICY = parse_policy("b", download_policy("b"))


async def publish(program):
    await set_policy(await program.view(), POLICY)


async def withdraw(program):
    await remove_policy(await program.view(), "b")


async def policies(program):
    return await read_policies(await program.connection.contents())


async def change_versioning_twice(program):
    for versioning in (Versioning.ENABLED, Versioning.SUSPENDED):
        await change_rules(await program.view(), "b", lambda rules, new=versioning: replace(rules, versioning=new))


@pytest.mark.safety
@pytest.mark.parametrize("other_work", [change_versioning_twice, publish])
def test_a_computer_that_has_missed_the_removal_of_a_policy_does_not_bring_it_back(tmp_path, other_work):
    async def main(street):
        await street.add_computer("laptop")
        await street.run("ann", publish)
        await asyncio.sleep(60)
        assert await street.run("laptop", policies) == [POLICY]
        street.world.network.partition(["ann", "bob"], ["laptop", "cat"])
        await asyncio.sleep(60)
        await street.run("ann", withdraw)
        await street.run("laptop", other_work)
        assert await street.run("laptop", policies) == [POLICY]
        street.world.network.heal()
        await asyncio.sleep(300)
        assert [await street.run(name, policies) for name in ("ann", "laptop")] == [[], []]

    in_street(tmp_path, main)


@pytest.mark.safety
def test_a_removal_that_no_other_computer_has_takes_effect_here_but_is_not_acknowledged(tmp_path):
    async def withdraw_alone(program):
        with pytest.raises(UnreachableError, match="private on this computer"):
            await withdraw(program)

    async def main(street):
        await street.run("ann", publish)
        street.world.network.partition(["ann"], ["bob", "cat"])
        await asyncio.sleep(60)
        await street.run("ann", withdraw_alone)
        assert await street.run("ann", policies) == []

    in_street(tmp_path, main)


@pytest.mark.safety
def test_a_backup_that_an_offline_computer_began_in_a_public_bucket_is_private_without_a_snapshot(tmp_path):
    async def begin_backup(program):
        await keep_private(program.connection, "b/home", is_first=True)

    async def main(street):
        await street.add_computer("laptop")
        street.world.network.partition(["ann", "bob"], ["laptop", "cat"])
        await asyncio.sleep(60)
        await street.run("laptop", begin_backup)
        await street.run("ann", publish)
        assert await street.run("ann", policies) == [POLICY]
        street.world.network.heal()
        await asyncio.sleep(300)
        for name in ("ann", "laptop"):
            [policy] = await street.run(name, policies)
            assert not policy.allows_get("home/diary")

    in_street(tmp_path, main)
