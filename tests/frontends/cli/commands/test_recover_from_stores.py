"""All computers are lost, and the data directory or the bucket of one node is left."""

from __future__ import annotations

import asyncio
import shutil
import time
from functools import partial
from unittest import mock

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.home.target_places import SystemPlaces
from capsa.core.control.targets import TargetAddress
from capsa.core.files.pages import Shape
from capsa.core.members.cards import format_card, make_card
from capsa.core.text.times import rfc3339
from capsa.errors import NoSpaceError
from capsa.node.app import Node
from capsa.stores.wrappers.quota import SpaceGuard
from tests.frontends.cli.inprocess import run, run_well
from tests.node.network import live, noise, secret_of, write
from tests.releases.homes import BEN, RELEASES, lay_out, manifest, tree, use_bucket
from tests.stores.bucket.service import KEY, s3_service

pytestmark = pytest.mark.gate

FILES = {"notes.txt": noise(300), "film.bin": noise(300_000)}
MANY = {f"{number}.txt": noise(300, str(number)) for number in range(24)}
"""Each is a put of one block, so that each of two holders knows only some of the claims."""
BENS = noise(400_000, "Ben's own")


@pytest.fixture
def service(monkeypatch):
    for name, value in KEY.items():
        monkeypatch.setenv(name, value)
    with s3_service() as running:
        yield running


def lose_ann(root, holders="ben", bucket=None, files=FILES, copies=None):
    """Store one copy of Ann's files at the holders, and delete her computer. Cleo's store is the `bucket`."""

    async def story():
        async with live(root, "ann", copies=1) as network:
            for name in holders.split():
                with mock.patch("tests.node.network.Node", partial(Node, bucket=bucket if name == "cleo" else None)):
                    await network.up(name)
            await network.acquainted("ann", *holders.split())
            async with network.client("ann", shape=Shape()) as ann, network.client(holders.split()[0]) as holder:
                await holder.put(write(root / "source", BENS), "own", copies=0)
                for path, content in files.items():
                    await ann.put(write(root / "source", content), path, copies=(copies or {}).get(path))
            return network.founding()[0]

    card = format_card(make_card(asyncio.run(story()), secret_of("network"), ()))
    (root / "words.txt").write_text(phrase_of(secret_of("owner ann")))
    (root / "kit.txt").write_text(f"{phrase_of(secret_of('owner ann'))}\n{card}\n")
    shutil.rmtree(root / "ann")


@pytest.fixture(scope="module")
def lost_once(tmp_path_factory):
    lose_ann(root := tmp_path_factory.mktemp("lost"))
    return root


@pytest.fixture
def lost(lost_once, tmp_path):
    return shutil.copytree(lost_once, tmp_path / "lost", ignore=shutil.ignore_patterns("*.sock"))


def recover(root, *place, kit="kit.txt"):
    return run(root / "new", "recover", "--kit", str(root / kit), "--from", *map(str, place))


def restored(root):
    run_well(root / "new", "get", "-r", ".", "-o", str(root / "back"))
    return {path.name: path.read_bytes() for path in (root / "back").iterdir()}


def refusal(outcome, root):
    assert outcome.code and not (root / "new").exists()
    return " ".join(map(str, outcome.last["error"].values()))


@pytest.mark.safety
@pytest.mark.parametrize("gone", ["keys/network", "store/index.db"])
def test_recover_from_a_friends_data_directory_restores_the_files_and_changes_nothing_there(lost, gone):
    (lost / "ben" / gone).unlink()
    before = tree(lost / "ben")
    found = recover(lost, lost / "ben")
    assert (found.code, found.last["files"], tree(lost / "ben")) == (0, 2, before)
    assert "Your newest catalog" in found.last["warnings"][0] and "At least" not in str(found.last)
    shutil.rmtree(lost / "ben")
    assert restored(lost) == FILES
    assert run_well(lost / "new", "status").last["bytes"] < len(BENS), "Ben's own file was not copied"
    assert not (lost / "new" / "recovering").exists()


def test_files_whose_claims_a_holder_never_got_are_counted_as_missing(tmp_path):
    lose_ann(tmp_path, copies={"notes.txt": 0})
    assert "At least 1 block of your files" in str(recover(tmp_path, tmp_path / "ben").last["warnings"])


@pytest.mark.full
def test_a_second_store_adds_what_the_first_one_lacks(tmp_path, service):
    address = TargetAddress(b"s3://pool/cleo", endpoint=service.url)
    lose_ann(tmp_path, "ben cleo", SystemPlaces().open(address), MANY)
    before = dict(service.objects)
    warnings = str(recover(tmp_path, tmp_path / "ben").last["warnings"])
    assert "At least" in warnings or "is not available" in warnings, "Ben may lack the list of files itself"
    found = recover(tmp_path, "s3://pool/cleo", "--endpoint", service.url)
    assert not found.code and "At least" not in str(found.last)
    assert restored(tmp_path) == MANY and service.objects == before


def test_a_bucket_alone_restores_a_members_files_and_is_only_read(tmp_path, service):
    lose_ann(tmp_path, "cleo", SystemPlaces().open(TargetAddress(b"s3://pool/cleo", endpoint=service.url)))
    shutil.rmtree(tmp_path / "cleo")
    before, place = dict(service.objects), ("s3://pool/cleo", "--endpoint", service.url)
    assert "--kit" in refusal(recover(tmp_path, *place, kit="words.txt"), tmp_path)
    found = recover(tmp_path, *place)
    assert (found.code, found.last["files"], service.objects) == (0, 2, before)
    service.objects.clear()
    assert restored(tmp_path) == FILES


def test_commands_without_a_running_node_keep_their_bucket_recoverable(tmp_path, service, lost):
    run_well(home := tmp_path / "home", "init")
    use_bucket(home, service.url)
    for path, content in FILES.items():
        run(home, "put", str(write(tmp_path / path, content)))
    run_well(home, "kit", "-o", str(tmp_path / "kit.txt"))
    place = ("s3://pool/node", "--endpoint", service.url)
    assert "keeps its blocks in a bucket" in refusal(recover(tmp_path, home), tmp_path)
    assert "another network" in refusal(recover(lost, *place), lost)
    [name] = [name for name in service.objects if name.startswith("node/network/")]
    state = service.objects.pop(name)
    assert "no list of members" in refusal(recover(tmp_path, *place), tmp_path)
    service.objects[name] = state[:-1]
    assert "is damaged" in refusal(recover(tmp_path, *place), tmp_path)
    service.objects[name] = state
    assert not recover(tmp_path, *place).code and restored(tmp_path) == FILES


def test_the_replacement_of_a_lone_bucket_node_goes_on_in_its_prefix(tmp_path, service):
    run_well(home := tmp_path / "home", "init", "--name", "cloud", "--copies", "0")
    use_bucket(home, service.url)
    run_well(home, "put", str(write(tmp_path / "film.bin", FILES["film.bin"])))
    run_well(home, "kit", "-o", str(tmp_path / "kit.txt"))
    shutil.rmtree(home)
    place = ("s3://pool/node", "--endpoint", service.url)
    assert recover(tmp_path, *place, "--name", "cloud 2", "--replaces", "cloud").last["replaced"]
    use_bucket(tmp_path / "new", service.url)
    run_well(tmp_path / "new", "put", str(write(tmp_path / "notes.txt", FILES["notes.txt"])))
    shutil.rmtree(tmp_path / "new")
    assert not recover(tmp_path, *place).code and restored(tmp_path) == FILES


def test_ones_own_dead_computer_also_gives_what_was_removed(tmp_path):
    run_well(home := tmp_path / "home", "init", "--copies", "0")
    run_well(home, "kit", "-o", str(tmp_path / "kit.txt"))
    with mock.patch("capsa.api.runtime.SystemClock.now", side_effect=lambda: time.time() - 3 * 3600):
        for path, content in FILES.items():
            run_well(home, "put", str(write(tmp_path / path, content)))
    run_well(home, "rm", "film.bin")
    assert recover(tmp_path, home).last["files"] == 1
    shutil.rmtree(home)
    run_well(tmp_path / "new", "bin", "restore", "--at", rfc3339(int(time.time()) - 3600))
    assert restored(tmp_path) == FILES


@pytest.mark.parametrize("release", RELEASES)
def test_the_data_directory_of_a_release_restores_all_that_it_knew(release, tmp_path):
    lay_out(release, tmp_path)
    before = tree(tmp_path / BEN)
    found = recover(tmp_path, tmp_path / BEN)
    assert not found.code and "At least" not in str(found.last) and tree(tmp_path / BEN) == before
    run_well(tmp_path / "new", "get", "-r", ".", "-o", str(tmp_path / "back"))
    wanted, back = manifest(release), tree(tmp_path / "back")
    assert back.pop("note.txt")["sha256"] == wanted["removed"]["note.txt"], "Ben was off when it was removed"
    assert back == {path: facts for path, facts in wanted["tree"].items() if path not in wanted["short"]}


def test_what_cannot_be_used_is_named_and_leaves_no_home(lost):
    ben = lost / "ben"
    assert "--kit" in refusal(recover(lost, ben, kit="words.txt"), lost)
    assert "--from" in refusal(run(lost / "new", "recover", str(ben)), lost)
    assert "no store of a node" in refusal(recover(lost, ben / "keys"), lost)
    with DataDirectory.open(ben).locked():
        assert "A node is running" in refusal(recover(lost, ben), lost)
    with mock.patch.object(SpaceGuard, "put", side_effect=NoSpaceError("The disk is full.")):
        assert "This computer's disk has no space" in refusal(recover(lost, ben), lost)
    run_well(lost / "stranger", "init")
    assert "different networks" in refusal(recover(lost, lost / "stranger"), lost)
    card = (lost / "kit.txt").read_text().splitlines()[1]
    (lost / "wrong.txt").write_text(f"{phrase_of(secret_of('owner eve'))}\n{card}\n")
    assert "no catalog of the owner" in refusal(recover(lost, ben, kit="wrong.txt"), lost)
    (ben / "state.db").unlink()
    assert "That data directory is damaged" in refusal(recover(lost, ben), lost)
