"""A failure in a step that the node can survive must not end in a green status, or in a false success."""

from __future__ import annotations

import asyncio
import logging
from unittest import mock

import pytest

from capsa.api.health.assessment import ask_health
from capsa.api.targets.listing import ask_targets
from capsa.core.control.catalog import FindOldHeads
from capsa.core.control.targets import Condition
from capsa.core.targets.layout import STATES
from capsa.core.targets.pacing import REST_SECONDS_MAX
from capsa.errors import DiskError
from capsa.node.state import old_heads
from capsa.node.targets.keeper import LOOK_SECONDS
from capsa.stores.bucket.base import BucketError
from capsa.stores.targets.directory import AbsentError
from capsa.stores.targets.store import TargetStore
from capsa.testing.world.bucket import RequestFault
from tests.scenarios.buckets import scenario
from tests.scenarios.household import USB
from tests.scenarios.targets import tell
from tests.stores.bucket.steps import always

__all__ = ["tell"]
pytestmark = pytest.mark.gate


def refuse_states(method, name):
    return RequestFault.REFUSED if STATES in name else None


async def is_green(ann):
    health = await ann.at("ann", ask_health)
    return health.safety == "safe"


async def fail_daily_check(ann, error):
    """Let a day pass, and make the node's daily check of the disk raise an error."""
    with mock.patch.object(TargetStore, "scrub", side_effect=error) as scrub:
        ann.pass_days(1)
        await asyncio.sleep(4 * LOOK_SECONDS)
    assert scrub.called


def test_the_status_warns_for_as_long_as_the_state_files_of_a_disk_cannot_be_read(tell):
    @tell
    async def story(ann):
        ann.usb.choose_fault = refuse_states
        assert not await is_green(ann)
        [line] = await ann.lines()
        assert line.condition is Condition.UNREADABLE

        ann.usb.choose_fault = always(None)
        assert await is_green(ann)


def test_a_disk_that_returns_with_unreadable_state_files_is_recorded_without_a_command(tell):
    @tell
    async def story(ann):
        ann.places.pull(ann.usb)
        await asyncio.sleep(2 * LOOK_SECONDS)
        ann.usb.choose_fault = refuse_states
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(2 * LOOK_SECONDS)
        [line] = await ann.at("ann", ask_targets, look=False)
        assert line.condition is Condition.UNREADABLE


def test_a_failed_daily_check_of_a_disk_shows_in_the_status_until_it_succeeds(tell):
    @tell
    async def story(ann):
        await fail_daily_check(ann, BucketError("The target does not answer."))
        health = await ann.at("ann", ask_health)
        assert health.safety != "safe"
        assert "The check of usb has failed. The target does not answer." in health.sentence

        await asyncio.sleep(REST_SECONDS_MAX + LOOK_SECONDS)
        assert await is_green(ann)


def test_a_daily_check_that_keeps_failing_is_repeated_and_stays_in_the_status(tell):
    @tell
    async def story(ann):
        failure = BucketError("The target does not answer.")
        await fail_daily_check(ann, failure)
        with mock.patch.object(TargetStore, "scrub", side_effect=failure):
            await asyncio.sleep(REST_SECONDS_MAX + 4 * LOOK_SECONDS)
            assert not await is_green(ann)


def test_a_disk_that_is_unplugged_during_its_daily_check_appears_only_in_the_debug_log(tell, caplog):
    caplog.set_level(logging.DEBUG, "capsa.suppression")

    @tell
    async def story(ann):
        await fail_daily_check(ann, AbsentError())
        assert await is_green(ann)

    assert any("capsa.node.targets.keeper" in line and "AbsentError" in line for line in caplog.messages)


def test_an_unreadable_history_of_the_catalog_is_not_reported_as_empty(tell):
    @tell
    async def story(ann):
        failure = DiskError("The disk has failed.")
        with mock.patch.object(old_heads.OldHeads, "before", side_effect=failure), pytest.raises(DiskError):
            await ann.at("ann", lambda home: home.link.ask(FindOldHeads(int(home.clock.now()))))


@pytest.mark.parametrize("fault", [None, RequestFault.REFUSED, RequestFault.HANGS])
def test_a_stopping_node_warns_only_if_it_cannot_save_the_latest_heads_in_its_bucket(caplog, fault):
    async def main(friends):
        await friends.put("later", size=3000)
        friends.bucket.choose_fault = always(fault)
        await friends.grid.host("cloud").stop()
        has_warned = "a recovery from the bucket alone may lack the latest changes" in caplog.text
        assert has_warned == (fault is not None)
        friends.bucket.choose_fault = always(None)

    scenario(main)
