"""What the homes of releases have from 0.3.0 on: backups in packs, thumbnails, S3 objects, and a store in a bucket."""

from __future__ import annotations

import shutil
from hashlib import sha256

import pytest

from capsa import Client
from capsa.api.thumbnails.renderer import Renderer
from capsa.core.files.caps import parse_cap
from tests.frontends.s3.conftest import Bucket, Program, far_from_aws, refused, up
from tests.homes import stop_all
from tests.releases.add import describe_objects
from tests.releases.capsas import BEFORE_PACKS
from tests.releases.family import Family
from tests.releases.homes import BEN, BUCKET, CLOUD, DESKTOP, LAPTOP, RELEASES, lay_out, manifest, tree, use_bucket
from tests.stores.bucket.service import KEY, s3_service
from tests.variants import few

pytestmark = pytest.mark.parametrize("release", few([one for one in RELEASES if one not in BEFORE_PACKS]))


def trees_of(wanted, folder):
    """Return what each snapshot of a backup must restore, by its id."""
    trees = {one["id"]: one["tree"] for one in wanted["snapshots"] if one["prefix"] == folder}
    assert trees
    return trees


@pytest.mark.gate
def test_compacted_snapshots_are_restored_and_thumbnails_need_no_decoder(release, tmp_path, monkeypatch):
    lay_out(release, tmp_path)
    wanted = manifest(release)
    monkeypatch.delattr(Renderer, "render")
    with Client(tmp_path / LAPTOP, passphrase=wanted["passphrases"][LAPTOP]) as laptop:
        assert {bool(parse_cap(file.cap).stored) for file in laptop.ls("texts")} == {True}, "they are in a pack"
        for snapshot, files in trees_of(wanted, "texts").items():
            laptop.restore_folder("texts", tmp_path / snapshot, at=snapshot)
            assert tree(tmp_path / snapshot) == files
        [(key, digest)] = wanted["thumbnails"].items()
        assert sha256(laptop.thumbnail(key)).hexdigest() == digest
    with Client(tmp_path / BEN, passphrase="") as ben:
        assert sha256(ben.thumbnail("@Ann/pictures/red.jpg")).hexdigest() == digest


@pytest.mark.full
def test_all_backups_outlast_repair_and_compaction_also_without_a_local_copy(release, tmp_path):
    family = Family(release, tmp_path)
    assert family.run(LAPTOP, "get", "scans/0.txt", "-o", tmp_path / "alone").code, "the laptop has no copy"
    try:
        family.up()
        for command in ("wait", "repair", "compact"):
            family.ask(LAPTOP, command)
        for name in family.names:
            family.ask(name, "bin", "empty")
        family.ask(LAPTOP, "verify", "--deep")
        for name in (LAPTOP, DESKTOP):
            for folder in family.wanted["backups"]:
                for snapshot, files in trees_of(family.wanted, folder).items():
                    family.ask(name, "restore", folder, "--at", snapshot, "-o", out := tmp_path / f"{name}-{snapshot}")
                    assert tree(out) == files
    finally:
        stop_all(family.nodes)


@pytest.mark.full
def test_access_keys_keep_their_rights_and_objects_their_versions_and_locks(release, tmp_path):
    lay_out(release, tmp_path)
    home, wanted = tmp_path / BEN, manifest(release)["s3"]
    with far_from_aws(), up(home) as node:
        reader, writer = (
            Bucket(Program(home, node.s3, key=wanted["keys"][name]).s3, "objects") for name in ("reader", "writer")
        )
        assert reader.names() == wanted["names"]
        assert describe_objects(writer) == wanted["versions"]
        with refused("AccessDenied"):
            reader.put("new")
        with refused("AccessDenied"):
            writer.delete_object(Key="locked", VersionId=writer.head_object(Key="locked")["VersionId"])


@pytest.mark.gate
@pytest.mark.parametrize("index", ["kept", "lost"])
def test_a_store_in_a_bucket_is_read_and_added_to(release, index, tmp_path, monkeypatch):
    lay_out(release, tmp_path)
    home, objects = tmp_path / CLOUD, tmp_path / BUCKET
    for name, value in KEY.items():
        monkeypatch.setenv(name, value)
    if index == "lost":
        shutil.rmtree(home / "store")
    with s3_service() as service:
        service.objects |= {name: (objects / name).read_bytes() for name in tree(objects)}
        use_bucket(home, service.url)
        with Client(home, passphrase="") as cloud:
            cloud.write("new", b"Written today.")
            cloud.restore_folder("papers", tmp_path / "out")
    assert tree(tmp_path / "out" / "papers") == manifest(release)["cloud"]
