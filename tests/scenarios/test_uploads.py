"""Unfinished multipart uploads belong to the cluster, and not to the host that began them."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.api.view.objects import ObjectView
from capsa.api.view.uploads import SWEEP_SECONDS
from capsa.client.commit.holders import NoHolderError
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.scan.jobs import PutOptions
from capsa.core.catalog.labels import Labels
from capsa.core.claims import make_release
from capsa.core.control.commands import EmptyBin, EndClaims, StoreBlocks
from capsa.core.ids import block_id
from capsa.core.uploads import LIFETIME_SECONDS, PARTS_MAX, NoUploadError
from capsa.errors import LostConnectionError, NoSpaceError, SurpriseError, UnreachableError
from tests.node.network import noise
from tests.scenarios.programs import in_street, pieces_of
from tests.scenarios.uploads import outcomes, with_gateways
from tests.variants import few

pytestmark = pytest.mark.gate
ONE, TWO, THREE = (noise((1 << 20) + 7, name) for name in ("one", "two", "three"))


def must_be_new(current):
    if current is not None:
        raise SurpriseError("b/k")


@pytest.mark.safety
def test_each_request_may_go_to_another_host_through_a_rolling_restart(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        for home, number, data in (("n3", 1, THREE), ("n2", 2, TWO), ("n1", 1, ONE)):
            assert await hosts.listed(home) == [upload]
            await hosts.send(home, upload, number, data)
            await hosts.restart(home)
        await hosts.complete("n3", upload)
        for home in hosts.servers.homes:
            assert (await hosts.listed(home), await hosts.history(home)) == ([], [ONE + TWO])

    with_gateways(tmp_path, story)


@pytest.mark.safety
@pytest.mark.parametrize(("nodes", "copies"), [(3, 2), (5, 1)])
def test_an_acknowledged_part_survives_its_host_although_another_upload_of_it_is_aborted(tmp_path, nodes, copies):
    async def story(hosts):
        first, second = await hosts.begin("n1"), await hosts.begin("n1")
        for upload in (first, second):
            await hosts.send("n1", upload, 1, ONE + TWO + THREE)
        await hosts.abort("n1", first)
        await hosts.servers.settle()
        await hosts.servers.cut_power("n1")
        await hosts.servers.settle()
        await hosts.send("n2", second, 2, b"end")
        await hosts.complete("n3", second)
        assert await hosts.history("n2") == [ONE + TWO + THREE + b"end"]

    with_gateways(tmp_path, story, nodes, copies)


@pytest.mark.safety
@pytest.mark.parametrize("nodes", [2, 3])
def test_a_part_that_no_other_host_has_space_for_is_not_acknowledged(tmp_path, nodes):
    async def story(hosts):
        upload = await hosts.begin("n1")
        for home in hosts.servers.homes[1:]:
            hosts.servers.set_free_space(home, 0.05)
        with pytest.raises(NoHolderError, match="b/k"):
            await hosts.send("n1", upload, 1, ONE + TWO)
        assert await hosts.parts("n1", upload) == []

    with_gateways(tmp_path, story, nodes, nodes - 1)


def test_parts_are_taken_while_all_friends_are_asleep(tmp_path):
    async def work(program):
        view = await program.view()
        upload = await program.uploads.begin(view, "b/k", (), 0, None)
        part = await program.uploads.add_part(view, upload, 1, pieces_of(ONE), len, Labels)
        assert await program.uploads.parts(await program.view(), upload) == [part]

    async def main(street):
        for name in ("bob", "cat"):
            await street.grid.cut_power(name)
        await street.run("ann", work)

    in_street(tmp_path, main)


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(12), 2))
def test_of_simultaneous_completions_one_wins_and_the_others_see_the_end_and_no_failed_condition(tmp_path, seed):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n2", upload, 1, ONE)
        condition = must_be_new if seed % 2 else None
        results = await outcomes(*(hosts.complete(home, upload, condition) for home in ("n1", "n2", "n3")))
        assert sum(isinstance(one, NoUploadError) for one in results) == 2
        await hosts.servers.settle()
        assert await hosts.history("n3") == [ONE]

    with_gateways(tmp_path, story, seed=seed)


@pytest.mark.safety
@pytest.mark.parametrize("delay", few([0.02, 0.0, 0.01, 0.04, 0.08, 0.16, 0.3], 2))
def test_of_a_completion_and_an_abort_only_one_wins(tmp_path, delay):
    async def story(hosts):
        async def abort():
            await asyncio.sleep(delay)
            await hosts.abort("n2", upload)

        upload = await hosts.begin("n1")
        await hosts.send("n3", upload, 1, ONE)
        completed, aborted = await outcomes(hosts.complete("n1", upload), abort())
        assert isinstance(completed, NoUploadError) != isinstance(aborted, NoUploadError)
        await hosts.servers.settle()
        assert await hosts.history("n3") == ([ONE] if aborted else [])

    with_gateways(tmp_path, story)


@pytest.mark.safety
def test_a_completion_and_an_abort_that_wait_for_the_same_commit_do_not_both_win(tmp_path):
    async def work(program):
        uploads, view = program.uploads, await program.view()
        upload = await uploads.begin(view, "b/k", (), 0, None)
        part = await uploads.add_part(view, upload, 1, pieces_of(b"small"), len, Labels)
        async with program.connection.link.recording:
            requests = [program.put("b/ahead", b"1"), uploads.complete(view, upload, [part], Labels(), None)]
            running = []
            for request in (*requests, uploads.abort(view, upload)):
                running.append(asyncio.create_task(request))
                await asyncio.sleep(1)
        _, _, aborted = await outcomes(*running)
        assert isinstance(aborted, NoUploadError)
        assert await program.history("b/k") == [b"small"]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
@pytest.mark.parametrize("is_published", [False, True])
def test_a_note_is_committed_once_if_the_connection_to_the_node_breaks(tmp_path, is_published):
    publish, errors = CatalogTransaction.publish, []

    async def break_once(self, **options):
        spread = await publish(self, **options) if is_published or not errors else None
        if errors:
            raise errors.pop()
        return spread

    async def work(program):
        uploads, view = program.uploads, await program.view()
        upload = await uploads.begin(view, "b/k", (), 0, None)
        await uploads.add_part(view, upload, 1, pieces_of(b"old"), len, Labels)
        with mock.patch.object(CatalogTransaction, "publish", break_once):
            errors.append(LostConnectionError("The node has stopped."))
            part = await uploads.add_part(view, upload, 1, pieces_of(b"newer"), len, Labels)
            assert await uploads.parts(await program.view(), upload) == [part]
            errors.append(LostConnectionError("The node has stopped."))
            await uploads.abort(view, upload)
        assert await uploads.all(await program.view(), "b/") == []

    in_street(tmp_path, lambda street: street.run("ann", work))


def test_a_part_that_is_under_way_during_an_abort_leaves_nothing_and_does_not_hinder_later_writes(tmp_path):
    async def story(hosts):
        async def pieces():
            yield ONE
            await hosts.abort("n1", upload)
            await asyncio.sleep(5)
            yield TWO + THREE

        upload = await hosts.begin("n1")
        with pytest.raises(NoUploadError):
            await hosts.send("n2", upload, 1, pieces())
        assert (await hosts.grid.put("n2", {"next": noise(100_000)}))["next"].durable == 3
        assert (await hosts.stored_mib(), await hosts.listed("n3")) == ([0, 0, 0], [])

    with_gateways(tmp_path, story)


def test_an_abort_frees_the_parts_on_hosts_that_were_restarted_or_off(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n1", upload, 1, ONE)
        await hosts.send("n3", upload, 2, TWO)
        await hosts.restart("n1")
        assert await hosts.stored_mib() == [2, 2, 2]
        await hosts.servers.stop("n3")
        await hosts.abort("n2", upload)
        await hosts.start("n3")
        assert await hosts.stored_mib() == [0, 0, 0]

    with_gateways(tmp_path, story)


@pytest.mark.safety
def test_completion_frees_only_the_replaced_parts_and_a_late_abort_frees_nothing(tmp_path):
    async def story(hosts):
        async def complete_and_abort(uploads, view, found):
            await hosts.complete("n2", upload)
            await uploads.abort(view, found)

        upload = await hosts.begin("n1")
        await hosts.send("n1", upload, 1, ONE + TWO)
        await hosts.send("n3", upload, 1, THREE)
        with pytest.raises(NoUploadError):
            await hosts.on_upload("n1", upload, complete_and_abort)
        assert (await hosts.stored_mib(), await hosts.history("n1")) == ([1, 1, 1], [THREE])

    with_gateways(tmp_path, story)


def test_any_host_frees_expired_uploads_and_those_whose_host_died_while_it_aborted_them(tmp_path):
    async def story(hosts):
        idle, aborted = await hosts.begin("n1"), await hosts.begin("n1")
        await hosts.send("n1", idle, 1, ONE)
        await hosts.send("n1", aborted, 1, TWO)
        with mock.patch("capsa.api.view.uploads.free_blocks"):
            await hosts.abort("n1", aborted)
        with mock.patch.object(ObjectView, "now", idle.begun + LIFETIME_SECONDS - 1):
            assert (await hosts.listed("n2"), await hosts.stored_mib()) == ([idle], [2, 2, 2])
        with mock.patch.object(ObjectView, "now", aborted.begun + LIFETIME_SECONDS):
            with pytest.raises(NoUploadError):
                await hosts.parts("n3", idle)
            assert (await hosts.listed("n3"), await hosts.stored_mib()) == ([], [0, 0, 0])

    with_gateways(tmp_path, story)


@pytest.mark.safety
def test_a_host_whose_clock_is_ahead_frees_no_upload(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n1", upload, 1, ONE)
        hosts.servers.host("n3").clock.offset = LIFETIME_SECONDS + 3600.0
        await hosts.listed("n3")
        await hosts.servers.settle()
        await hosts.complete("n1", upload)
        assert await hosts.history("n2") == [ONE]

    with_gateways(tmp_path, story)


def test_emptying_the_bin_neither_waits_for_an_upload_nor_destroys_its_parts(tmp_path):
    async def story(hosts):
        async def send_and_empty(uploads, view, found):
            await uploads.add_part(view, found, 1, pieces_of(ONE), len, Labels)
            await hosts.request("n1", lambda program: program.delete("b/old"))
            await hosts.servers.settle()
            await view.sight.connection.link.ask(EmptyBin())

        await hosts.request("n1", lambda program: program.put("b/old", ONE + TWO))
        upload = await hosts.begin("n1")
        await hosts.on_upload("n1", upload, send_and_empty)
        for home in hosts.servers.homes:
            await hosts.grid.run(home, lambda client: client.link.ask(EmptyBin()))
        assert await hosts.stored_mib() == [1, 1, 1]
        await hosts.complete("n2", upload)
        assert await hosts.history("n3") == [ONE]

    with_gateways(tmp_path, story)


def test_a_host_with_a_full_disk_refuses_parts_but_aborts_the_upload(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n1", upload, 1, ONE + TWO)
        hosts.servers.set_free_space("n1", 0.02)
        with pytest.raises(NoSpaceError):
            await hosts.send("n1", upload, 2, noise(20 << 20))
        await hosts.abort("n1", upload)
        assert await hosts.stored_mib() == [0, 0, 0]

    with_gateways(tmp_path, story)


def test_with_more_hosts_than_copies_only_the_completing_host_downloads_parts(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n1", upload, 1, ONE + TWO)
        await hosts.send("n2", upload, 2, THREE)
        assert (hosts.uploads["n2"].hashes.of(upload.claim).parts, await hosts.stored_mib()) == (0, [2, 1, 0])
        await hosts.servers.stop("n1")
        with pytest.raises(UnreachableError):
            await hosts.complete("n3", upload)
        await hosts.start("n1")
        await hosts.complete("n3", upload)
        assert (await hosts.stored_mib(), await hosts.history("n2")) == ([0, 0, 3], [ONE + TWO + THREE])

    with_gateways(tmp_path, story, copies=0)


@pytest.mark.safety
def test_a_part_that_another_host_replaces_after_it_was_hashed_is_hashed_again(tmp_path):
    async def story(hosts):
        upload = await hosts.begin("n1")
        await hosts.send("n2", upload, 1, ONE)
        await hosts.send("n1", upload, 2, TWO)
        assert hosts.uploads["n1"].hashes.of(upload.claim).parts == 2
        await hosts.send("n3", upload, 1, THREE)
        await hosts.complete("n1", upload)
        assert await hosts.history("n2") == [THREE + TWO]

    with_gateways(tmp_path, story)


def test_a_host_remembers_few_hashes_and_forgets_those_of_uploads_that_ended_elsewhere(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.client.uploads.hashes.HASHES_MAX", 2)

    async def story(hosts):
        uploads = [await hosts.begin("n1") for _ in range(3)]
        for upload in uploads:
            await hosts.send("n1", upload, 1, b"part")
        await hosts.abort("n2", uploads[2])
        await asyncio.sleep(SWEEP_SECONDS + 1)
        await hosts.listed("n1")
        assert hosts.uploads["n1"].hashes.claims() == [uploads[1].claim]

    with_gateways(tmp_path, story)


@pytest.mark.safety
def test_an_upload_over_a_private_file_is_private_on_every_host(tmp_path):
    async def story(hosts):
        await hosts.grid.put("n1", {"b/k": b"private"}, PutOptions(private=True))
        await hosts.request("n1", lambda program: program.put("b/plain", ONE))
        upload = await hosts.begin("n1")
        await hosts.send("n2", upload, 1, ONE)
        await hosts.complete("n3", upload)
        assert (await hosts.stored_mib(), await hosts.history("n1")) == ([2, 2, 2], [ONE, b"private"])

    with_gateways(tmp_path, story)


@pytest.mark.safety
def test_a_member_who_stores_blocks_under_an_uploads_id_cannot_have_its_parts_deleted(tmp_path):
    async def main(street):
        grid, junk = street.grid, noise(100)

        async def work(program):
            view = await program.view()
            upload = await program.uploads.begin(view, "b/k", (), 0, None)
            part = await program.uploads.add_part(view, upload, 1, pieces_of(ONE), len, Labels)
            note = make_release(grid.members["bob"].keys.signing, grid.network, [upload.claim])
            store = StoreBlocks(upload.claim, 2, (block_id(junk),), (len(junk),))
            await grid.run("bob", lambda client: client.link.ask(store, [junk]))
            await grid.run("bob", lambda client: client.link.ask(EndClaims(note.signed)))
            await asyncio.sleep(10)
            await grid.cut_power("cat")
            assert await program.uploads.hashes.of(upload.claim).add_if_local(
                program.connection.link, program.connection.workers, part
            )

        await street.run("ann", work)

    in_street(tmp_path, main)


@pytest.mark.parametrize("count", [120, pytest.param(PARTS_MAX, marks=pytest.mark.big)])
def test_many_parts_share_commits_and_keep_their_order(tmp_path, count):
    def data_of(number):
        return noise(700, f"{number}")

    async def story(hosts):
        async def send_all(uploads, view, found):
            for first in range(1, count + 1, 40):
                numbers = range(first, first + 40)
                sending = (uploads.add_part(view, found, one, pieces_of(data_of(one)), len, Labels) for one in numbers)
                await asyncio.gather(*sending)
            await view.refresh()
            assert max(head.sequence for head in view.sight.contents.newest.values()) < count // 3
            assert [part.number for part in await uploads.parts(view, found, 98, 3)] == [99, 100, 101]

        upload = await hosts.begin("n1")
        await hosts.on_upload("n2", upload, send_all)
        await hosts.complete("n3", upload)
        assert await hosts.history("n1") == [b"".join(map(data_of, range(1, count + 1)))]

    with_gateways(tmp_path, story, copies=1)
