from __future__ import annotations

import asyncio
import io
import stat
import zipfile
from contextlib import aclosing

import pytest

from capsa.api.desktop.archives import find_archive
from capsa.api.files.shares import share
from capsa.api.publications.folders import publish
from capsa.client.files.blocks import blocks_of
from capsa.client.gets.archive import REPORT_NAME
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.errors import IntegrityError, NotFoundError, UsageError
from tests.api.household import fill, household, put
from tests.node.network import noise

pytestmark = pytest.mark.gate
FILM = noise(13_000_000, "film")


async def download(connection, *paths, **options):
    archive = await find_archive(connection, paths, **options)
    return zipfile.ZipFile(io.BytesIO(b"".join([piece async for piece in archive.stream()])))


def files_in(archive):
    assert len(set(archive.namelist())) == len(archive.namelist())
    return {name: archive.read(name) for name in archive.namelist() if not name.endswith("/")}


async def test_a_folder_comes_whole_also_to_a_recovered_computer(tmp_path):
    folder = fill(tmp_path / "trip", "größe <b>.txt", "deep/er/run.sh", *(f"many/{number}" for number in range(150)))
    (folder / "film.mkv").write_bytes(FILM)
    (folder / "photo.jpg").write_bytes(FILM[:3_000_000])
    (folder / "nothing").touch()
    (folder / "only/folders").mkdir(parents=True)
    (folder / "deep/er/run.sh").chmod(0o755)
    wanted = {str(path.relative_to(tmp_path)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    (folder / "latest").symlink_to("film.mkv")
    async with household(tmp_path) as house:
        await put(await house.connect("ann"), folder)
        archive = await download(await house.recover("new"), "trip/")
    assert files_in(archive) == wanted | {"trip/latest": b"film.mkv"}
    assert archive.getinfo("trip/only/folders/").is_dir()
    modes = [archive.getinfo(f"trip/{name}").external_attr >> 16 for name in ("latest", "deep/er/run.sh")]
    assert list(map(stat.filemode, modes)) == ["lrwxrwxrwx", "-rwxr-xr-x"]


async def test_a_selection_has_each_file_once_and_nothing_beside_it(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await put(ann, fill(tmp_path / "p", "a/x", "a/y", "ab/x", "b/x"), snapshot=True)
        await put(ann, fill(tmp_path / "p", "a/later"))
        assert files_in(await download(ann, "p/a/", "p/a/x", "p/b/x")).keys() == {"a/x", "a/y", "a/later", "b/x"}
        assert files_in(await download(ann, "p/a/", at="latest")).keys() == {"a/x", "a/y"}
        assert len(files_in(await download(ann, "."))) == 5
        with pytest.raises(NotFoundError):
            await find_archive(ann, ["p/a", "p/gone"])
        with pytest.raises(UsageError):
            await find_archive(ann, [])


async def test_another_members_folder_cannot_lead_out_of_where_it_is_extracted(tmp_path):
    (fill(tmp_path / "album", "a.txt", "..\\..\\evil") / "out").symlink_to("/etc")
    async with household(tmp_path) as house:
        ann, bob = await house.connect("ann"), await house.connect("bob")
        await put(ann, tmp_path / "album")
        await publish(ann, "album")
        for path in ("@ann/album/", (await share(ann, ("album",), folders=True)).cap):
            found = files_in(await download(bob, path))
            assert found.keys() == {"album/a.txt", "album/..%5C..%5Cevil", REPORT_NAME}
            assert found[REPORT_NAME].startswith(b"album/out: ")


async def test_a_lost_block_breaks_the_download_off_unless_the_rest_is_asked_for(tmp_path, monkeypatch):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await put(ann, fill(tmp_path / "p", "a", "z"))
        (tmp_path / "p/film").write_bytes(FILM)
        await put(ann, tmp_path / "p")
        film, fetch = (await (await ann.contents()).look_up("p/film")).current, ann.link.fetch
        blocks = [one.block async for one in blocks_of(film.cap, fetch, DEFAULT_SHAPE)]

        async def lacking(block, *more):
            if block == blocks[2 * len(blocks) // 3]:
                raise NotFoundError("No node has it.")
            return await fetch(block, *more)

        monkeypatch.setattr(ann.link, "fetch", lacking)
        with pytest.raises(IntegrityError) as raised:
            await download(ann, "p")
        assert raised.value.message.startswith("p/film cannot be read.")
        rest = files_in(await download(ann, "p", lenient=True))
        assert rest.pop(REPORT_NAME).startswith(b"p/film: A block of this file is lost")
        assert rest == {"p/a": b"a", "p/z": b"z"}


async def test_a_download_that_is_cancelled_fetches_no_more(tmp_path):
    (fill(tmp_path / "p", "a") / "film").write_bytes(FILM)
    async with household(tmp_path) as house:
        await put(ann := await house.connect("ann"), tmp_path / "p")
        async with aclosing((await find_archive(ann, ["p"])).stream()) as pieces:
            assert (await anext(pieces)).startswith(b"PK")
        assert [task for task in asyncio.all_tasks() if "Archiver" in repr(task)] == []
