"""The health check is pinged only while backups can leave this computer."""

from __future__ import annotations

import pytest

from capsa.api.health.assessment import assess
from capsa.core.health.alerts import is_all_well
from tests.scenarios.household import USB
from tests.scenarios.targets import tell  # noqa: F401 - a fixture

pytestmark = pytest.mark.full


@pytest.fixture(autouse=True)
def _words_were_shown(monkeypatch):
    monkeypatch.setattr("capsa.api.health.assessment.were_words_shown", lambda root: True)


async def is_pinged(ann):
    return is_all_well((await ann.at("ann", assess, None)).health_status, {})


def test_pings_stop_while_a_backup_has_reached_no_target(tell):  # noqa: F811
    async def story(ann):
        await ann.put("soon", size=300)
        assert await is_pinged(ann), "the target is there, and is about to be updated"
        await ann.update()
        ann.places.pull(ann.usb)
        assert await is_pinged(ann), "the target has everything"
        await ann.put("new", size=300)
        await ann.snapshot()
        assert not await is_pinged(ann)
        ann.places.plug(ann.usb, USB)
        await ann.update()
        assert await is_pinged(ann)

    tell(story)


def test_pings_stop_at_once_if_the_only_target_fails(tell):  # noqa: F811
    async def story(ann):
        ann.usb.is_read_only = True
        await ann.put("new", size=300)
        assert [one.state for one in await ann.sync()] == ["failed"]
        assert not await is_pinged(ann)

    tell(story)


def test_a_disk_in_a_drawer_stops_no_ping_while_a_friend_has_the_backup(tell):  # noqa: F811
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.put("new", size=300, wait=True)
        await ann.snapshot()
        assert await is_pinged(ann)

    tell(story, friends=["ben"])
