"""A server that is full, and says so in words that capsa does not know."""

from __future__ import annotations

import pytest

from capsa.api.backup.target_bins import empty_target_bin
from capsa.core.bucket.objects import OBJECTS
from capsa.core.targets.layout import RESERVE, STATES
from capsa.errors import CapsaError
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.world import simulate
from tests.scenarios.cloud_household import PLACE, CloudHousehold
from tests.scenarios.household import LARGE
from tests.scenarios.targets import names_in, remove_old

WORDS = "The server says: computer says no."


@pytest.fixture(params=["rclone", pytest.param("consistent server", marks=pytest.mark.full)])
def tell(request, tmp_path, monkeypatch):
    """Runs a story in which Ann has a finished backup on a server, which has little space left."""
    monkeypatch.setattr("capsa.node.control.targets._ANSWER_SECONDS", 5.0)  # fewer reports of progress save CPU time

    def run(story):
        async def main(world):
            ann = CloudHousehold(world, tmp_path)
            if request.param == "rclone":
                ann.usb.full_error = BucketError(WORDS)
            else:
                ann.usb.full_error, ann.places.buckets[PLACE] = BucketRefusedError(WORDS), ann.usb
            ann.grid.start("ann")
            await ann.back_up()
            ann.usb.quota = ann.usb.size + 5 * LARGE
            await story(ann)

        simulate(main, 0)

    return run


async def overfill(ann):
    await ann.put(*(films := [f"film {number}" for number in range(8)]), local_copy=False)
    [done] = await ann.sync()
    assert done.failure == WORDS and "capsa bin empty --target backups" in done.advice
    for film in films:
        await ann.remove(film)


async def empty_the_bin(ann):
    assert not (await ann.at("ann", empty_target_bin, "backups")).full


async def drop_removed(ann):
    await ann.update(drop_removed=True)


def data_on(ann):
    return {name for folder in (OBJECTS, STATES, RESERVE) for name in names_in(ann.usb, folder)}


@pytest.mark.full
@pytest.mark.parametrize("free", [empty_the_bin, drop_removed])
@pytest.mark.parametrize("has_room_for_a_marker", [True, False])
def test_the_owner_can_free_the_server(tell, free, has_room_for_a_marker):
    async def story(ann):
        await overfill(ann)
        assert (await ann.lines())[0].observed.refusal == WORDS
        if not has_room_for_a_marker:
            ann.usb.quota = ann.usb.size
        await ann.restart()
        await free(ann)
        await ann.put("new", size=LARGE // 4)
        await ann.update_without_alarm()
        assert not (await ann.lines())[0].observed.refusal
        await ann.check()

    tell(story)


@pytest.mark.safety
def test_an_unknown_error_of_a_server_deletes_nothing_by_itself(tell):
    async def story(ann):
        await remove_old(ann)
        await ann.outlast_bin()
        before, finished = data_on(ann), ann.now
        await overfill(ann)
        assert (await ann.sync())[0].failure == WORDS
        assert before <= data_on(ann)
        await ann.check(since=finished)

    tell(story)


@pytest.mark.safety
def test_a_server_that_goes_down_during_an_upload_does_not_count_as_full(tell):
    async def story(ann):
        def fail_from_the_first_upload(method, name):
            if method == "put" and OBJECTS in name:
                ann.usb.choose_fault = lambda method, name: None if method == "delete" else RequestFault.BUSY
                return RequestFault.BUSY
            return None

        await remove_old(ann)
        before, ann.usb.choose_fault = data_on(ann), fail_from_the_first_upload
        with pytest.raises(CapsaError, match="busy or down"):
            await ann.at("ann", empty_target_bin, "backups")
        assert before <= data_on(ann) and not (await ann.lines())[0].observed.refusal

    tell(story)
