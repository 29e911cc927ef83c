"""Objects of S3 beside a released node, and on a released computer of their owner."""

from __future__ import annotations

from functools import partial

import pytest

from tests.frontends.s3.conftest import ALL, MIB, Program, far_from_aws, up
from tests.frontends.s3.uploads import FIRST, Upload
from tests.homes import stop_all
from tests.releases.capsas import BEFORE_PACKS, COMMITS, TODAY, released, until
from tests.releases.networks import Network


@pytest.mark.big
@pytest.mark.parametrize("release", COMMITS)
def test_a_released_computer_holds_and_reads_objects_and_keeps_their_labels(tmp_path, release):
    old, network = released(release), Network(tmp_path)
    part = FIRST[: 5 * MIB] if release == "0.1.0" else FIRST  # it takes no short chunk within a file
    with far_from_aws():
        try:
            network.capsas |= {"ann": old, "laptop": TODAY}
            (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
            network.up("ann")
            network.ask("laptop", "recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase")
            network.nodes["laptop"] = up(tmp_path / "laptop")
            network.meet()
            bucket = Program(tmp_path / "laptop", network.nodes["laptop"].s3, "--all-folders", *ALL).bucket()
            bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
            for number in range(20):
                bucket.put("small", b"%d" % number, Metadata={"a": "b"})
            bucket.put("hidden", b"kept")
            bucket.delete_object(Key="hidden")
            upload = Upload(bucket, "parts")
            for number in (1, 2):
                upload.send(number, part)
            upload.complete()

            until(partial(network.has, "ann", f"{bucket.name}/parts"), "the laptop's objects")
            network.ask("ann", "get", "-r", bucket.name, "-o", tmp_path / "old")
            back = {path.name: path.read_bytes() for path in (tmp_path / "old" / bucket.name).iterdir()}
            hidden = {"hidden": b"kept"} if release in BEFORE_PACKS else {}  # these ignore delete markers
            assert back == {"small": b"19", "parts": part * 2, **hidden}
            network.ask("ann", "put", tmp_path / "phrase", "--as", f"{bucket.name}/theirs")
            until(lambda: bucket.names() == ["parts", "small", "theirs"], "the released computer's file")
            assert bucket.head_object(Key="small")["Metadata"] == {"a": "b"}
        finally:
            stop_all(list(network.nodes.values()))
