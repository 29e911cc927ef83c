"""Run a story with targets, and read or damage the files on these."""

from __future__ import annotations

from itertools import count
from pathlib import PurePosixPath

import pytest

from capsa.api.targets.tasks import run_task
from capsa.core.bucket.objects import short_id
from capsa.core.control.targets import Task
from capsa.core.targets.layout import STATES, parse_state_name
from capsa.testing.world.places import address_of
from capsa.testing.world.world import simulate
from tests.scenarios.household import LARGE, Household
from tests.stores.targets.parity_files import parity_file_of


@pytest.fixture
def tell(tmp_path):
    """Runs a story in which Ann has made one backup to her drive, and returns what it returns."""
    numbers = count()

    def run(story, *, friends=(), **options):
        async def main(world):
            ann = Household(world, tmp_path / str(next(numbers)), friends)
            await ann.grid.gather()
            await ann.add(ann.usb)
            await ann.put("kept", **options)
            await ann.put("old", size=2 * LARGE, **options)
            await ann.put("note", size=300)
            await ann.snapshot()
            await ann.update()
            return await story(ann)

        return simulate(main, 0)

    return run


def names_in(drive, folder):
    return sorted(name for name in drive.objects if f"/{folder}/" in name)


def prefix_of(ann, name):
    return short_id(ann.grid.members[name].device.node)


async def remove_old(ann, at="ann"):
    await ann.forget_snapshots(at)
    await ann.remove("old", at)


def flipped(data, place):
    return data[:place] + bytes([data[place] ^ 1]) + data[place + 1 :]


ROT = {
    "flipped": lambda data: flipped(data, len(data) // 2),
    "flipped at its start": lambda data: flipped(data, 3),
    "flipped at its end": lambda data: flipped(data, len(data) - 3),
    "truncated": lambda data: data[: len(data) // 2],
    "empty": lambda data: b"",
    "deleted": lambda data: None,
}


def damage(drive, name, rot):
    """Change a file and delete its parity, so that nothing can correct it."""
    if parity := parity_file_of(PurePosixPath(name)):
        drive.objects.pop(str(parity), None)
    change_file(drive, name, rot)


def change_file(drive, name, rot):
    if (data := rot(drive.objects.pop(name))) is not None:
        drive.objects[name] = data


async def carry_to_ben(ann, **settings):
    """Ben joins while he has no space, and imports Ann's drive while her computer is off."""
    await ann.put(*"abcdef", size=500_000)
    await ann.update()
    await ann.invite("ben", capacity=0)
    await ann.grid.cut_power("ann")
    ann.grid.change("ben", capacity=10**9, **settings)
    await ann.restart("ben")
    ann.grid.places("ben").plug(carried := ann.usb.copy(), "/mnt/ann")
    done = await ann.at("ben", run_task, Task.IMPORT, address=address_of("/mnt/ann"))
    assert carried.objects == ann.usb.objects
    return done


def folder_of(drive):
    """The folder of the target's id, with a slash at its end."""
    return names_in(drive, STATES)[0].partition(STATES)[0]


def add_file(drive, name):
    drive.objects[path := folder_of(drive) + str(name)] = b"junk" * 20
    return path


def states_on(drive):
    return [parse_state_name(name.removeprefix(folder_of(drive))) for name in names_in(drive, STATES)]


async def work(ann, task, at="ann"):
    [line] = await ann.lines(at)
    return await ann.at(at, run_task, task, line.id)
