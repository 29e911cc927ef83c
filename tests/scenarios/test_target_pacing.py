"""A running node keeps a plugged-in disk current, without writing to it for each of many changes."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.node.targets.keeper import TargetKeeper
from tests.scenarios.targets import tell  # noqa: F401 - a fixture

pytestmark = pytest.mark.full


async def check_change_arrives_within_a_minute(ann, name):
    await ann.put(name, size=300)
    await asyncio.sleep(60)
    assert [line.is_current for line in await ann.lines()] == [True]


def test_a_change_right_after_an_update_reaches_the_disk_within_a_minute(tell):  # noqa: F811
    async def story(ann):
        await check_change_arrives_within_a_minute(ann, "late")
        await ann.check()

    tell(story)


def test_updates_become_rare_while_changes_keep_coming_and_prompt_again_afterwards(tell):  # noqa: F811
    async def story(ann):
        with mock.patch.object(TargetKeeper, "work", autospec=True, side_effect=TargetKeeper.work) as work:
            for number in range(20):
                await ann.put(str(number), size=300)
                await asyncio.sleep(45)
        assert 1 < work.call_count <= 6
        await asyncio.sleep(1900)
        for name in ("first", "second"):
            await check_change_arrives_within_a_minute(ann, name)

    tell(story)
