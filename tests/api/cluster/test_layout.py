"""Creating and removing a cluster touches only its own files, wherever it is interrupted. No node runs here."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
from pathlib import Path

import pytest

import capsa
from capsa.api.cluster.control import Cluster, _configure
from capsa.api.cluster.layout import MANIFEST_FILE
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import read_settings
from capsa.errors import HomeError, HomeInUseError, RefusedError, UsageError
from capsa.platform.locks import folder_locked


@pytest.fixture
def cluster(tmp_path):
    return Cluster(tmp_path / "lab")


async def states(cluster):
    return [node.state for node in await cluster.nodes()]


async def test_the_nodes_are_computers_of_one_owner_and_are_created_once(cluster):
    assert await cluster.create(2)
    one, two = (DataDirectory.open(cluster.folder / name) for name in "12")
    assert (one.owner, one.network) == (two.owner, two.network) and one.node != two.node
    assert not await cluster.create()
    with pytest.raises(RefusedError, match="cannot be resized"):
        await cluster.create(3)
    assert DataDirectory.open(one.root) == one
    await cluster.remove()
    assert not cluster.folder.exists()


async def test_a_folder_that_existed_before_stays(tmp_path):
    await Cluster(tmp_path).create(1)
    await Cluster(tmp_path).remove()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.safety
async def test_cluster_remove_spares_files_and_data_directories_that_the_cluster_did_not_create(cluster, tmp_path):
    await cluster.create(3)
    (cluster.folder / "film.mkv").touch()
    shutil.rmtree(cluster.folder / "1")
    capsa.create_home(cluster.folder / "1")
    (cluster.folder / "2").rename(tmp_path / "moved")
    (cluster.folder / "2").symlink_to(tmp_path / "moved")
    (cluster.folder / "3" / "link").symlink_to(tmp_path / "moved")
    assert await states(cluster) == ["missing", "missing", "stopped"]
    with pytest.raises(HomeError, match="node 1"):
        await cluster.start()
    await cluster.remove()
    assert {path.name for path in cluster.folder.iterdir()} == {"1", "1.log", "2", "2.log", "film.mkv"}
    assert DataDirectory.exists(cluster.folder / "1") and DataDirectory.exists(tmp_path / "moved")


@pytest.mark.parametrize("name", ["2", "2.log"])
async def test_a_file_in_the_way_is_refused_before_anything_is_created(tmp_path, name):
    (tmp_path / name).symlink_to("nowhere")
    with pytest.raises(RefusedError, match="already exists"):
        await Cluster(tmp_path).create()
    assert [path.name for path in tmp_path.iterdir()] == [name]


@pytest.mark.parametrize("place", [".", "store/lab", "home.json"])
async def test_no_cluster_is_created_in_a_data_directory(tmp_path, place):
    capsa.create_home(tmp_path)
    before = set(tmp_path.rglob("*"))
    with pytest.raises(RefusedError):
        await Cluster(tmp_path / place).create()
    assert set(tmp_path.rglob("*")) == before


class CrashError(Exception):
    pass


def crash(*_, **__):
    raise CrashError


@pytest.mark.parametrize("starts_again", [False, True])
@pytest.mark.parametrize("interrupted", ["creation", "removal"])
async def test_an_interrupted_command_blocks_no_later_one(cluster, monkeypatch, interrupted, starts_again):
    with monkeypatch.context() as patch, pytest.raises(CrashError):
        patch.setattr(*{"creation": (DataDirectory, "create"), "removal": (Path, "rmdir")}[interrupted], crash)
        await cluster.create(2)
        await cluster.remove()
    if starts_again:
        assert await cluster.create(1)
        assert await states(cluster) == ["stopped"]
    await cluster.remove()
    assert not cluster.folder.exists()


async def test_a_reused_process_id_is_neither_believed_nor_signalled(cluster):
    await cluster.create(1)
    (cluster.folder / "1" / "lock").write_text(str(os.getpid()))
    assert await states(cluster) == ["stopped"]
    assert await cluster.stop() == []


@pytest.mark.gate
async def test_nothing_is_deleted_while_a_program_uses_a_stopped_node(cluster):
    await cluster.create(2)
    async with capsa.AsyncClient(cluster.folder / "2"):
        with pytest.raises(HomeInUseError, match="nothing was deleted"):
            await cluster.remove()
    assert await states(cluster) == ["stopped", "stopped"]
    assert not await cluster.create()


async def test_a_change_waits_for_another_command(tmp_path):
    waits = asyncio.Event()
    with folder_locked(tmp_path):
        creation = asyncio.create_task(Cluster(tmp_path, lambda _: waits.set()).create(1))
        creation.add_done_callback(lambda _: waits.set())
        await waits.wait()
        assert not (tmp_path / MANIFEST_FILE).exists()
    assert await creation


@pytest.mark.parametrize(
    "change", [{"nodes": [".."]}, {"nodes": ["1\n"]}, {"nodes": []}, {"nodes": ["1", "1"]}, {"format": 2}]
)
async def test_a_manifest_that_is_not_understood_is_refused(tmp_path, change):
    manifest = {"format": 1, "nodes": ["1"], "owns_folder": False, "complete": True}
    (tmp_path / MANIFEST_FILE).write_text(json.dumps(manifest))
    assert Cluster(tmp_path).select() == ["1"]
    (tmp_path / MANIFEST_FILE).write_text(json.dumps(manifest | change))
    for action in (Cluster(tmp_path).create, Cluster(tmp_path).remove):
        with pytest.raises(HomeError, match="damaged"):
            await action()


@pytest.mark.parametrize("nodes", [0, 17, 2.0, "4", True, None])
def test_a_wrong_number_of_nodes_is_refused(nodes):
    with pytest.raises(UsageError, match="cannot have"), capsa.local_cluster(nodes):
        pass


async def test_a_node_that_listens_on_all_interfaces_is_dialled_on_loopback(cluster):
    await cluster.create(1)
    _configure(cluster.folder / "1", ["tcp://0.0.0.0:5000"])
    assert read_settings(cluster.folder / "1").peers == ("tcp://127.0.0.1:5000",)
