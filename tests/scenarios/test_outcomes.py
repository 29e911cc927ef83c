"""The answer to a write is what happened, at whichever step the only holder goes away or the node is killed."""

from __future__ import annotations

import asyncio
from itertools import count

import pytest

from capsa.api.files import put
from capsa.client.commit.holders import NoHolderError
from capsa.client.scan.jobs import ignore_progress
from capsa.core.catalog.labels import Labels
from capsa.core.claims import make_release
from capsa.core.control.claims import Adopt
from capsa.core.control.commands import Commit, EndClaims, PublishHead, Stage, StoreBlocks
from capsa.core.control.status import Status
from capsa.errors import CapsaError, NoSpaceError
from capsa.node.members.membership import Members
from capsa.runtime import loop_time
from capsa.testing.world.inspection import lose_disk
from tests.node.network import noise
from tests.scenarios.programs import DESTROYER, KEEPER, pieces_of
from tests.scenarios.writes import (
    HTTP,
    REQUESTS,
    by_http,
    carry,
    fill,
    state_of,
    with_bob,
)

pytestmark = pytest.mark.gate


TROUBLES = ("holder is mute", "both are killed", "node is killed", "holder is off", "holder is cut off")


class Steps:
    """Calls `strike` at one step of a request: when its command asks the node to change something, or within the offer
    of its head, for which a calm run tells the time."""

    def __init__(self, step, strike, offer_seconds=0.0):
        self._left, self._strike, self.has_struck, self._timers = step, strike, False, []
        self.offer_seconds, self._offered_at = offer_seconds, 0.0

    def _step(self):
        self._left -= 1
        if self._left == -1:
            self.has_struck = True
            self._strike()

    def asked(self, home, message):
        if isinstance(message, StoreBlocks | Stage | Commit | Adopt | PublishHead):
            self._step()
        if isinstance(message, PublishHead) and message.needs_holder:
            self._offered_at, later = loop_time(), asyncio.get_running_loop().call_later
            self._timers = [later(self.offer_seconds * share, self._step) for share in (0.1, 0.4, 0.7, 0.9, 1.01)]

    def answered(self, home, message, answer):
        if isinstance(message, PublishHead) and message.needs_holder:
            self.offer_seconds = loop_time() - self._offered_at

    def stop(self):
        for timer in self._timers:
            timer.cancel()


def strike(street, trouble):
    grid, network = street.grid, street.world.network
    if trouble == "holder is mute":  # it gets the head, but its confirmation is late
        network.silence(["bob"], to=["ann"])
    elif trouble == "holder is cut off":
        network.partition(["bob"], ["ann"])
    for name in {"holder is off": ["bob"], "node is killed": ["ann"], "both are killed": ["ann", "bob"]}.get(
        trouble, ()
    ):
        grid.power_off(name)


async def restart(street, name):
    await street.grid.cut_power(name)
    street.grid.start(name)


async def recovered_state(street):
    grid = street.grid
    await grid.cut_power("ann")
    street.world.network.heal()
    lose_disk(street.world, grid.host("ann"))
    await restart(street, "bob")
    grid.add(grid.new_device("new", of="ann", via="bob"))
    grid.start("new")
    await grid.wait_connected("new", "bob")
    await asyncio.sleep(5)
    return await street.run("new", state_of)


def outcome_of(folder, request, trouble, step, offer_seconds=0.0):
    """Return the `Steps`, what was answered, and the states that readers saw in turn."""

    async def main(street):
        grid, before = street.grid, await street.run("ann", fill)
        grid.observer = steps = Steps(step, lambda: strike(street, trouble), offer_seconds)

        async def work(program):
            await REQUESTS[request](program)
            return True

        answer = await grid.attempt("ann", street.as_program("ann", work))
        steps.stop()
        grid.observer = None
        await restart(street, "ann")
        seen = [await street.run("ann", state_of)]
        if isinstance(answer, CapsaError) or answer is None:
            street.world.network.heal()
            await restart(street, "bob")
            await grid.wait_connected()
            await asyncio.sleep(5)
            seen.append(await street.run("ann", state_of))
        seen.append(await recovered_state(street))
        return steps, answer, before, seen

    return with_bob(folder, main)


@pytest.mark.parametrize(
    ("request_", "trouble"),
    [
        pytest.param(request, trouble, marks=() if place == 0 and number == 0 else pytest.mark.full)
        for place, request in enumerate(REQUESTS)
        for number, trouble in enumerate(TROUBLES[:2] if place else TROUBLES)
    ],
)
def test_success_is_durable_and_a_refusal_changes_nothing(tmp_path, request_, trouble):
    calm, answer, before, [after, recovered] = outcome_of(tmp_path / "calm", request_, trouble, 10**9)
    assert answer is True and after == recovered
    answers = set()
    for step in count():
        steps, answer, _, seen = outcome_of(tmp_path / str(step), request_, trouble, step, calm.offer_seconds)
        if not steps.has_struck:
            break
        answers.add(type(answer))
        if answer is True:
            assert seen == [after, after], step
        elif answer is None:  # nobody was answered: either state is right, but what was seen is never lost
            assert seen in ([before] * 3, [before, after, after], [after] * 3), step
        else:
            assert isinstance(answer, NoHolderError) and seen == [before] * 3, step
    assert answers & {NoHolderError, type(None)}


def test_an_upload_of_the_same_bytes_records_nothing_and_is_durable_already(tmp_path, monkeypatch):
    monkeypatch.setitem(REQUESTS, "same bytes", by_http(b"old"))
    steps, answer, before, seen = outcome_of(tmp_path, "same bytes", "both are killed", 0)
    assert (steps.has_struck, answer, seen) == (False, True, [before, before])


def test_readers_see_the_old_state_until_the_holder_has_confirmed_and_a_deletion_beside_it_goes_on(tmp_path):
    class Mute(Steps):
        def asked(self, home, message):
            if isinstance(message, PublishHead):
                self._strike()

    async def main(street):
        await street.run("ann", fill)
        street.grid.observer = Mute(0, lambda: strike(street, "holder is mute"))

        async def work(program):
            both = asyncio.gather(program.put("b/k", b"new"), program.delete("b/d/1"), return_exceptions=True)
            while not both.done():
                assert await program.history("b/k") == [b"old"]
                await asyncio.sleep(0.25)
            assert [type(one) for one in both.result()] == [NoHolderError, type(None)]
            assert await program.history("b/d/1") == []

        await street.run("ann", work)

    with_bob(tmp_path, main)


class AtOffer(Steps):
    """Calls `strike` when the first head is offered."""

    def asked(self, home, message):
        if isinstance(message, PublishHead) and message.needs_holder:
            self._step()


def test_a_write_that_is_refused_after_the_node_restarted_is_not_recovered(tmp_path):
    async def main(street):
        grid, network, offered = street.grid, street.world.network, asyncio.Event()
        before = await street.run("ann", fill)
        grid.observer = AtOffer(0, lambda: (strike(street, "holder is mute"), offered.set()))

        async def restart_alone():
            await offered.wait()
            await asyncio.sleep(1)
            await grid.host("ann").stop()
            network.partition(["bob"], ["ann"])
            grid.start("ann")

        request = street.as_program("ann", REQUESTS["moved folder"])
        answer, _ = await asyncio.gather(grid.attempt("ann", request), restart_alone())
        network.heal()
        await grid.wait_connected()
        await asyncio.sleep(60)
        assert isinstance(answer, NoHolderError) and await recovered_state(street) == before

    with_bob(tmp_path, main)


def test_a_write_that_was_never_answered_does_not_undo_a_later_deletion(tmp_path):
    async def main(street):
        grid, network = street.grid, street.world.network
        before = await street.run("ann", fill)

        def kill():
            strike(street, "holder is mute")
            asyncio.get_running_loop().call_later(1, grid.power_off, "ann")

        grid.observer = AtOffer(0, kill)
        assert await grid.attempt("ann", street.as_program("ann", lambda program: program.put("b/z", b"z"))) is None
        network.partition(["bob"], ["ann"])
        await restart(street, "ann")
        await street.run("ann", lambda program: program.delete("b/z"))
        network.heal()
        await grid.wait_connected()
        await asyncio.sleep(30)
        assert await street.run("ann", state_of) == before

    with_bob(tmp_path, main)


def test_a_write_that_was_refused_for_a_full_disk_does_not_appear_after_a_restart(tmp_path, monkeypatch):
    async def publish(*arguments):
        raise NoSpaceError("The disk is full.")

    async def main(street):
        before = await street.run("ann", fill)
        street.grid.observer = AtOffer(0, lambda: monkeypatch.setattr(Members, "publish", publish))
        answer = await street.grid.attempt("ann", street.as_program("ann", REQUESTS["small object"]))
        monkeypatch.undo()
        await restart(street, "ann")
        await street.grid.wait_connected()
        await asyncio.sleep(10)
        assert isinstance(answer, NoSpaceError) and await street.run("ann", state_of) == before

    with_bob(tmp_path, main)


@pytest.mark.parametrize("key", [KEEPER, DESTROYER], ids=["hides", "deletes"])
def test_a_folder_that_takes_the_place_of_another_has_only_its_own_files(tmp_path, key):
    async def work(program):
        await fill(program)
        await carry(program, "b/d", "b/e", move=False)
        return [await program.history(name) for name in ("b/e/1", "b/e/2", "b/e/3")]

    expected = [[b"1", None, b"one"], [b"2"], [None, b"3"]] if key is KEEPER else [[b"1"], [b"2"], []]
    assert with_bob(tmp_path, lambda street: street.run("ann", work, key)) == expected


async def held_by_bob(street):
    await asyncio.sleep(60)
    return (await street.grid.run("bob", lambda client: client.link.ask(Status()))).size_bytes


async def cut_off():
    yield noise(3 << 20)
    raise CapsaError("The client left.")


@pytest.mark.parametrize(
    "upload",
    [
        lambda program: program.put("b/large", noise(5 << 20)),
        lambda program: put.write(program.connection, "b/large", noise(5 << 20), HTTP, ignore_progress),
        lambda program: _write(program, cut_off()),
    ],
    ids=["object", "HTTP", "cut off"],
)
def test_an_upload_that_is_not_committed_leaves_no_blocks_at_the_holder(tmp_path, upload):
    async def main(street):
        street.grid.change("bob", capacity=4 << 20)
        await restart(street, "bob")
        await street.grid.wait_connected()
        assert isinstance(await street.grid.attempt("ann", street.as_program("ann", upload)), CapsaError)
        assert await held_by_bob(street) < 10_000
        await street.run("ann", lambda program: program.put("b/fits", noise(2 << 20, "other")))

    with_bob(tmp_path, main)


def test_another_member_cannot_abandon_an_upload(tmp_path):
    async def main(street):
        grid = street.grid

        async def work(program):
            await program.put("b/first", b"1")
            view = await program.view()
            upload = await program.uploads.begin(view, "b/k", (), 0, None)
            part = await program.uploads.add_part(view, upload, 1, pieces_of(noise(3 << 20)), len, Labels)
            note = make_release(grid.members["bob"].keys.signing, grid.network, [upload.claim])
            await grid.run("bob", lambda client: client.link.ask(EndClaims(note.signed)))
            await asyncio.sleep(10)
            await program.uploads.complete(await program.view(), upload, [part], Labels(), None)
            assert await program.history("b/k") == [noise(3 << 20)]

        await street.run("ann", work)

    with_bob(tmp_path, main)


async def _write(program, pieces):
    await (await program.view()).write("b/large", pieces, len, Labels)


def test_blocks_stay_at_the_holder_while_an_upload_can_be_resumed_or_if_they_were_ever_claimed(tmp_path):
    old, new = noise(1 << 20), noise(1 << 20, "new")

    async def main(street):
        async def work(program):
            await program.put("b/k", old)
            await program.delete("b/k")
            view = await program.view()
            upload = await program.uploads.begin(view, "b/k", (), 0, None)
            for number, data in enumerate((old, new), 1):
                await program.uploads.add_part(view, upload, number, pieces_of(data), len, Labels)
            assert await held_by_bob(street) > 2 << 20
            await program.uploads.abort(view, upload)
            assert 1 << 20 < await held_by_bob(street) < 3 << 19

        await street.run("ann", work)

    with_bob(tmp_path, main)
