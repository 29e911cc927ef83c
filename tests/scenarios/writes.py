"""The writes of S3, WebDAV and HTTP, and the state that they leave."""

from __future__ import annotations

from dataclasses import replace

from capsa.api.files import put
from capsa.api.view.drive import DriveView
from capsa.api.view.top_folders import change_rules
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.core.access import Right
from capsa.core.catalog.labels import FolderRules, Labels, Versioning, labels_of
from capsa.core.files.pages import Kind
from capsa.core.files.safe_saves import SafeSaves
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate
from tests.node.network import noise
from tests.scenarios.programs import DESTROYER, Street, pieces_of

LARGE = noise(70_000)
HTTP = PutOptions(new_version=True, needs_holder=True)
FOLDER = {"b/d/1": b"1", "b/d/2": b"2", "b/e/1": b"one", "b/e/3": b"3"}


def with_bob(folder, main):
    """Run a scenario in which Ann has one holder."""

    async def whole(world):
        street = Street(world, folder)
        street.grid = Grid(world, ["ann", "bob"], copies=1)
        await street.grid.gather()
        return await main(street)

    return simulate(whole, 0)


async def state_of(program):
    """Return all that readers see: each key with the content and the settings of its versions."""
    view, state = await program.view(), {}
    async for one in view.sight.contents.scan("b"):
        state[one.path] = [
            (await (await view.open(version)).read() if version.kind is Kind.FILE else labels_of(version).rules)
            for version in one.versions
        ] + [bool(one.current.retain_until), labels_of(one.current).filing and labels_of(one.current).filing.properties]
        state[one.path] += labels_of(one.current).tags
    return state


async def drive_of(program):
    return DriveView(await program.view(), SafeSaves())


async def carry(program, source, target, *, move):
    drive = await drive_of(program)
    await drive.carry(await drive.find(source), target, await drive.find(target), move=move, expected=None)


async def in_parts(program):
    view = await program.view()
    upload = await program.uploads.begin(view, "b/k", (), 0, None)
    part = await program.uploads.add_part(view, upload, 1, pieces_of(LARGE), len, Labels)
    await program.uploads.complete(view, upload, [part], Labels(), None)


async def copy_object(program):
    view = await program.view()
    await view.copy((await view.layers("b/k"))[0], "b/d/1", Labels(), retain_until=0, condition=None)


async def retain(program):
    view = await program.view()
    view.guard.key = replace(DESTROYER, longest_lock=86400)
    await view.retain((await view.layers("b/k"))[0], int(view.now) + 3600)


async def set_tags(program):
    view = await program.view()
    await view.set_tags((await view.layers("b/k"))[0], (("a", "b"),), Right.ADD)


async def set_versioning(program):
    await change_rules(await program.view(), "b", lambda rules: FolderRules(Versioning.ENABLED))


async def set_property(program):
    drive = await drive_of(program)
    await drive.describe(await drive.find("b/k"), None, {"a": "<a/>"})


async def make_folder(program):
    await (await drive_of(program)).make_folder("b/new")


async def copy_empty(program):
    drive = await drive_of(program)
    await drive.copy_empty(await drive.find("b/d"), "b/k", await drive.find("b/k"))


async def save(program):
    await (await drive_of(program)).write("b/k", pieces_of(b"saved"))


def by_http(data):
    return lambda program: put.write(program.connection, "b/k", data, HTTP, ignore_progress)


REQUESTS = {
    "small object": lambda program: program.put("b/k", b"new"),
    "folder moved over another": lambda program: carry(program, "b/d", "b/e", move=True),
    "large object": lambda program: program.put("b/k", LARGE),
    "object in parts": in_parts,
    "copied object": copy_object,
    "retention": retain,
    "tags": set_tags,
    "settings": set_versioning,
    "saved file": save,
    "property": set_property,
    "new folder": make_folder,
    "empty copy": copy_empty,
    "moved file": lambda program: carry(program, "b/k", "b/d/1", move=True),
    "file moved aside": lambda program: carry(program, "b/k", "b/k.bak", move=True),
    "moved folder": lambda program: carry(program, "b/d", "b/f", move=True),
    "folder copied over a file": lambda program: carry(program, "b/d", "b/k", move=False),
    "small HTTP upload": by_http(b"new"),
    "large HTTP upload": by_http(LARGE),
}


async def fill(program):
    for name, data in {**FOLDER, "b/k": b"old"}.items():
        await program.put(name, data)
    return await state_of(program)
