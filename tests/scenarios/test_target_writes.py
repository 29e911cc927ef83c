"""Without other nodes, a program's write succeeds only once an independent target has its data and its name."""

from __future__ import annotations

import asyncio
from itertools import count

import pytest

from capsa.api.files import put
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import run_task
from capsa.client.commit import holders
from capsa.client.commit.holders import NoHolderError
from capsa.client.scan.jobs import ignore_progress
from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.targets import AddTarget, Task
from capsa.core.targets.layout import DESCRIPTOR, STATES
from capsa.core.targets.state import state_key
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.members import Grid
from capsa.testing.world.places import SimDrive, address_of
from capsa.testing.world.targets import add_drive, recover_from_drive
from capsa.testing.world.world import simulate
from tests.node.network import noise
from tests.scenarios.programs import Street
from tests.scenarios.writes import HTTP, LARGE, REQUESTS, carry, fill, state_of
from tests.stores.targets.parity_files import size_without_parity

pytestmark = pytest.mark.full
USB = "/media/usb"


class Desk(Street):
    """Ann's only computer, and her drive."""

    def __init__(self, world, folder, copies):
        super().__init__(world, folder)
        self.grid, self.usb, self._numbers = Grid(world, ["ann"], copies=copies), SimDrive(), count()
        self.places = self.grid.places("ann")
        self.grid.change("ann", segment_size=128 * 1024, preallocation=0)

    async def add(self, drive, mount=USB):
        self.places.plug(drive, mount)
        await self.run("ann", lambda program: add_drive(program.connection, mount))

    async def put(self, name, data):
        await self.run("ann", lambda program: program.put(name, data))

    async def refusal(self, work):
        """Return the error of a write, after checking that it has changed nothing."""
        before = await self.run("ann", state_of)
        error = await self.grid.attempt("ann", self.as_program("ann", work))
        assert isinstance(error, NoHolderError), error
        assert await self.run("ann", state_of) == before
        return f"{error.message} {error.hint}"

    async def recovered(self, drive=None):
        """Return what a new computer reads from a copy of a drive."""
        name, grid = f"new-{next(self._numbers)}", self.grid
        self.world.network.partition([name], grid.members)
        grid.add(grid.new_device(name, of="ann", via="ann"))
        grid.places(name).plug((drive or self.usb).copy(), "/mnt/found")
        grid.change(name, bootstrap=(), listen=(), serving=False)
        grid.start(name)
        done = await self.run(name, lambda program: recover_from_drive(program.connection, "/mnt/found"))
        assert not done.lacking
        found = await self.run(name, state_of)
        await grid.cut_power(name)
        return found

    async def go_on_after(self, seen):
        """Check that after the next write, Ann and her drive have only that write and the `seen` state."""
        self.places.plug(self.usb, USB)
        await self.put("b/next", b"next")
        now = await self.run("ann", state_of)
        assert await self.recovered() == now == seen | {"b/next": now["b/next"]}

    @property
    def states(self):
        return [name for name in self.usb.objects if f"/{STATES}/" in name]


def at_desk(folder, main, *, copies=1, has_drive=True):
    async def whole(world):
        desk = Desk(world, folder, copies)
        await desk.grid.gather()
        if has_drive:
            await desk.add(desk.usb)
        return await main(desk)

    return simulate(whole, 0)


def overwrite(program):
    return program.put("b/k", LARGE)


@pytest.mark.parametrize("request_", [name for name in REQUESTS if "HTTP" not in name])
def test_a_write_needs_the_drive_and_is_on_it_when_it_succeeds(tmp_path, request_):
    async def main(desk):
        before = await desk.run("ann", fill)
        desk.places.pull(desk.usb)
        assert "usb is not connected. Plug in" in await desk.refusal(REQUESTS[request_])
        desk.places.plug(desk.usb, USB)
        await desk.run("ann", REQUESTS[request_])
        [line] = await desk.run("ann", lambda program: ask_targets(program.connection))
        desk.places.pull(desk.usb)
        assert line.is_current
        assert await desk.recovered() == await desk.run("ann", state_of) != before

    at_desk(tmp_path, main)


@pytest.mark.parametrize("moment", ["objects", "before the state", "after the state", "last request"])
@pytest.mark.parametrize("trouble", ["pulled", "killed"])
def test_an_interrupted_write_is_either_on_the_drive_or_not_visible(tmp_path, trouble, moment):
    async def main(desk):
        await desk.put("b/k", b"old")
        before, requests = await desk.run("ann", state_of), []
        earlier = set(desk.states)

        def strike(method, name):
            requests.append(name)
            if {
                "objects": method == "put" and f"/{OBJECTS}/" in name,
                "before the state": method == "put" and name.startswith(STATES),
                "after the state": set(desk.states) > earlier,
                "last request": set(desk.states) > earlier and name == DESCRIPTOR,
            }[moment]:
                requests.append(None)
                desk.places.on_request = lambda method, name: None
                desk.places.pull(desk.usb) if trouble == "pulled" else desk.grid.power_off("ann")

        desk.places.on_request = strike
        answer = await desk.grid.attempt("ann", desk.as_program("ann", overwrite))
        assert None in requests
        desk.places.pull(desk.usb)
        if trouble == "killed":
            await desk.grid.cut_power("ann")
            desk.grid.start("ann")
        seen = await desk.run("ann", state_of)
        if answer is None or isinstance(answer, NoHolderError):
            assert seen == before
        else:
            assert await desk.recovered() == seen != before
        await desk.go_on_after(seen)

    at_desk(tmp_path, main)


def test_a_refused_write_whose_state_has_reached_the_drive_stays_invisible(tmp_path):
    async def main(desk):
        await desk.put("b/k", b"old")
        put_on_drive = desk.usb.put

        async def put_and_pull(name, pieces):
            stamp = await put_on_drive(name, pieces)
            if f"/{STATES}/" in name:
                desk.usb.put = put_on_drive
                desk.places.pull(desk.usb)
            return stamp

        desk.usb.put = put_and_pull
        assert "usb is not connected" in await desk.refusal(overwrite)
        await desk.go_on_after(await desk.run("ann", state_of))

    at_desk(tmp_path, main)


@pytest.mark.parametrize("staged_size", [holders.STAGED_SIZE, 1], ids=["with its head", "before its head"])
def test_a_full_drive_refuses_a_write_and_still_takes_one_that_fits(tmp_path, monkeypatch, staged_size):
    monkeypatch.setattr(holders, "STAGED_SIZE", staged_size)

    async def main(desk):
        await desk.put("b/k", b"old")
        desk.usb.quota = size_without_parity(desk.usb) + 60_000
        assert "is full" in await desk.refusal(overwrite)
        await desk.put("b/small", b"fits")
        assert await desk.recovered() == await desk.run("ann", state_of)
        desk.usb.quota *= 100
        await desk.put("b/k", noise(200_000))
        assert await desk.recovered() == await desk.run("ann", state_of)

    at_desk(tmp_path, main)


def test_a_refused_write_is_reported_until_the_drive_has_room_for_it(tmp_path, monkeypatch):
    monkeypatch.setattr(holders, "STAGED_SIZE", 0)

    async def find_refusal(desk):
        [line] = await desk.run("ann", lambda program: ask_targets(program.connection))
        await desk.run("ann", lambda program: run_task(program.connection, Task.UPDATE, line.id))
        [line] = await desk.run("ann", lambda program: ask_targets(program.connection))
        return line.observed.refusal

    async def main(desk):
        await desk.put("b/k", b"old")
        desk.usb.quota = size_without_parity(desk.usb) + 60_000
        await desk.refusal(lambda program: program.put("b/k", noise(400_000)))
        await desk.put("b/small", b"fits")
        assert "is full" in await find_refusal(desk)
        desk.usb.quota *= 100
        assert await find_refusal(desk) == ""

    at_desk(tmp_path, main)


def test_the_space_of_a_refused_upload_can_be_freed_at_once(tmp_path):
    async def main(desk):
        await desk.put("b/k", b"old")
        before = size_without_parity(desk.usb)
        desk.usb.quota = before + 2_500_000
        assert "is full" in await desk.refusal(lambda program: program.put("b/k", noise(4_000_000)))
        assert size_without_parity(desk.usb) > before + 500_000
        [line] = await desk.run("ann", lambda program: ask_targets(program.connection))
        await desk.run("ann", lambda program: run_task(program.connection, Task.EMPTY, line.id))
        await desk.put("b/k", noise(1_800_000)[::-1])

    at_desk(tmp_path, main)


def test_a_drive_that_hangs_refuses_a_write(tmp_path):
    async def main(desk):
        await desk.put("b/k", b"old")

        def hang(method, name):
            if method == "put":
                desk.usb.choose_fault = lambda method, name: RequestFault.HANGS

        desk.places.on_request = hang
        assert "usb" in await desk.refusal(overwrite)

    at_desk(tmp_path, main)


def test_only_an_independent_target_holds_a_write_and_any_one_is_enough(tmp_path):
    async def add_on_same_disk(program):
        request = AddTarget(address_of("/home/same"), state_key(program.connection.keys), shares_disk=True)
        await program.connection.link.ask(request)

    async def main(desk):
        assert "has no target, and its network has no other computer. Add" in await desk.refusal(overwrite)
        desk.places.plug(SimDrive(), "/home/same")
        await desk.run("ann", add_on_same_disk)
        assert "same is on the same disk as your files. Add" in await desk.refusal(overwrite)
        await desk.add(desk.usb)
        await desk.put("b/k", b"old")
        await desk.add(second := SimDrive(), "/media/second")
        desk.usb.is_read_only = True
        await desk.run("ann", overwrite)
        assert await desk.recovered(second) == await desk.run("ann", state_of)

    at_desk(tmp_path, main, has_drive=False)


def test_a_target_holds_no_write_once_the_network_has_a_member(tmp_path):
    async def main(desk):
        grid = desk.grid
        await desk.put("b/k", b"old")
        grid.add(grid.newcomer("bob", grid.invite(), via="ann"))
        grid.start("bob")
        await grid.wait_connected("ann", "bob")
        await grid.cut_power("bob")
        assert "No other computer accepted" in await desk.refusal(overwrite)

    at_desk(tmp_path, main)


def test_a_move_onto_the_same_bytes_needs_these_on_the_drive(tmp_path):
    def move(program):
        return carry(program, "b/a", "b/k", move=False)

    async def main(desk):
        desk.places.pull(desk.usb)
        for path in ("b/a", "b/k"):  # HTTP needs no holder while the network has no other computer
            await desk.run(
                "ann", lambda one, path=path: put.write(one.connection, path, b"same", HTTP, ignore_progress)
            )
        assert "usb is not connected" in await desk.refusal(move)
        desk.places.plug(desk.usb, USB)
        await desk.run("ann", move)
        assert await desk.recovered() == await desk.run("ann", state_of)

    at_desk(tmp_path, main)


def test_writes_that_arrive_together_share_a_state_and_few_states_stay(tmp_path):
    async def together(program):
        await asyncio.gather(*(program.put(f"b/{number}", b"%d" % number) for number in range(30)))

    async def main(desk):
        await desk.put("b/k", b"old")
        earlier, written = len(desk.states), []
        desk.places.on_request = lambda method, name: written.append(method == "put" and name.startswith(STATES))
        await desk.run("ann", together)
        assert sum(written) <= 3
        for number in range(10):
            await desk.put("b/k", b"%d" % number)
        assert 2 <= len(desk.states) <= earlier + 2
        assert await desk.recovered() == await desk.run("ann", state_of)

    at_desk(tmp_path, main)


def test_an_owner_who_wants_no_copies_needs_no_drive(tmp_path):
    async def main(desk):
        desk.places.pull(desk.usb)
        await desk.run("ann", overwrite)

    at_desk(tmp_path, main, copies=0)
