"""A local copy is not deleted on the strength of proofs that a failed local read has left unchecked."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.client.needs.offload import FileOffloader
from capsa.core.control.copies import Evict
from capsa.core.copies.departure import Leave, LeaveStep
from capsa.errors import IntegrityError, OverstrainedError
from capsa.node.copies.survey import Survey
from capsa.testing.world.world import simulate
from tests.scenarios.household import LARGE, Household

pytestmark = pytest.mark.safety

NO_DESCRIPTORS = OverstrainedError("Too many files are open.")
NO_PERMISSION = IntegrityError("Segment 1 cannot be read (Permission denied).")


def fail_local_reads(patch, method, error=NO_DESCRIPTORS):
    """Make one method of the local store fail when proofs are checked."""
    held_by = Survey.held_by

    async def held_by_with_failing_store(survey, *arguments, **options):
        store = mock.Mock(wraps=survey._store)
        getattr(store, method).side_effect = error
        patch.setattr(survey, "_store", store)
        return await held_by(survey, *arguments, **options)

    patch.setattr(Survey, "held_by", held_by_with_failing_store)
    # All proofs are wrong, which only a comparison with the local copy can show.
    patch.setattr("capsa.node.copies.survey.proves", lambda *arguments: False)


async def offload_film(home):
    offloader = FileOffloader(home.link, await home.contents(), home=home.home.node, undo=False, small=60_000)
    return [one async for one in offloader.offload(["film"])]


@pytest.mark.parametrize("method", ["sample", "get"])
def test_a_file_is_not_offloaded_while_its_proofs_cannot_be_checked(tmp_path, monkeypatch, method):
    async def main(world):
        ann = Household(world, tmp_path, ["ben", "cid"])
        await ann.grid.gather()
        await ann.put("film", wait=True)
        with monkeypatch.context() as patch:
            fail_local_reads(patch, method)
            [refused] = await ann.at("ann", offload_film)
        assert (await ann.status()).size_bytes > LARGE
        assert refused.error is not None

        [done] = await ann.at("ann", offload_film)
        assert done.error is None
        assert (await ann.status()).size_bytes < LARGE

    simulate(main, 0)


def test_a_file_with_an_unreadable_local_copy_is_offloaded_only_if_its_holders_send_it(tmp_path, monkeypatch):
    async def main(world):
        ann = Household(world, tmp_path, ["ben", "cid"])
        await ann.grid.gather()
        await ann.put("film", wait=True)
        fail_local_reads(monkeypatch, "sample", NO_PERMISSION)
        with monkeypatch.context() as patch:
            patch.setattr("capsa.node.copies.survey.block_id", lambda content: b"the hash of other content")
            [refused] = await ann.at("ann", offload_film)
        assert (await ann.status()).size_bytes > LARGE
        assert refused.error is not None

    simulate(main, 0)


def test_an_unreadable_local_copy_does_not_keep_a_node_from_leaving_if_the_other_copies_are_intact(
    tmp_path, monkeypatch
):
    async def main(world):
        ann = Household(world, tmp_path, ["ben"])
        await ann.grid.gather()
        await ann.put("film", wait=True)
        await ann.invite("cid")
        await ann.invite("dan")
        await asyncio.sleep(60)
        fail_local_reads(monkeypatch, "sample", NO_PERMISSION)
        fail_local_reads(monkeypatch, "get", NO_PERMISSION)
        await ann.at("ben", lambda home: home.link.ask(Leave(LeaveStep.BEGIN)))
        await asyncio.sleep(120)
        reply = await ann.at("ben", lambda home: home.link.ask(Leave()))
        assert (reply.moving, reply.stuck) == (0, 0)

    simulate(main, 0)


def test_a_holder_keeps_evicted_blocks_while_the_proofs_of_other_copies_cannot_be_checked(tmp_path, monkeypatch):
    async def main(world):
        ann = Household(world, tmp_path, ["ben"])
        await ann.grid.gather()
        await ann.put("film", wait=True)
        fail_local_reads(monkeypatch, "sample")
        await ann.invite("cid")
        owner = await ann.at("ann", find_owner)
        await ann.at("ben", lambda home: home.link.ask(Evict((owner,))))
        await asyncio.sleep(120)
        assert (await ann.status("ben")).size_bytes > LARGE

    async def find_owner(home):
        return home.home.owner

    simulate(main, 0)


def test_a_node_is_not_ready_to_leave_while_the_proofs_of_other_copies_cannot_be_checked(tmp_path, monkeypatch):
    async def main(world):
        ann = Household(world, tmp_path, ["ben"])
        await ann.grid.gather()
        await ann.put("film", wait=True)
        await ann.invite("cid")
        await ann.invite("dan")
        await asyncio.sleep(60)
        fail_local_reads(monkeypatch, "sample")
        await ann.at("ben", lambda home: home.link.ask(Leave(LeaveStep.BEGIN)))
        await asyncio.sleep(120)
        reply = await ann.at("ben", lambda home: home.link.ask(Leave()))
        assert reply.stuck > 0

    simulate(main, 0)
