"""Objects of S3 beside a released node, and on a released computer of their owner."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

import pytest
from botocore.exceptions import ClientError

from tests.frontends.cli.inprocess import run
from tests.frontends.s3.conftest import ALL, Bucket, Program, far_from_aws, refused, up
from tests.frontends.s3.policies import PUBLISHER, publish
from tests.frontends.s3.uploads import FIRST, Upload
from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import Network


@pytest.mark.big
def test_a_released_computer_holds_and_reads_objects_and_keeps_their_labels(tmp_path):
    old, network = released(PREVIOUS), Network(tmp_path)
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
                bucket.put("small", b"%d" % number, Metadata={"a": "b"}, Tagging="c=d")
            bucket.put("hidden", b"kept")
            bucket.delete_object(Key="hidden")
            upload = Upload(bucket, "parts")
            for number in (1, 2):
                upload.send(number, FIRST)
            upload.complete()

            until(partial(network.has, "ann", f"{bucket.name}/parts"), "the laptop's objects")
            network.ask("ann", "get", "-r", bucket.name, "-o", tmp_path / "old")
            back = {path.name: path.read_bytes() for path in (tmp_path / "old" / bucket.name).iterdir()}
            assert back == {"small": b"19", "parts": FIRST * 2}
            network.ask("ann", "put", tmp_path / "phrase", "--as", f"{bucket.name}/theirs")
            until(lambda: bucket.names() == ["parts", "small", "theirs"], "the released computer's file")
            assert bucket.head_object(Key="small")["Metadata"] == {"a": "b"}
            assert bucket.get_object_tagging(Key="small")["TagSet"] == [{"Key": "c", "Value": "d"}]
        finally:
            stop_all(list(network.nodes.values()))


@pytest.mark.big
def test_the_s3_server_of_the_previous_release_serves_objects_with_tags_in_a_bucket_with_cors(tmp_path):
    network, tags = Network(tmp_path), [{"Key": "c", "Value": "d"}]
    with far_from_aws():
        try:
            network.capsas |= {"ann": released(PREVIOUS), "laptop": TODAY}
            (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
            key = network.ask("ann", "access", "add", "old", "--all-folders", *ALL)
            network.nodes["ann"] = network.capsas["ann"].up(tmp_path / "ann", "--s3", "127.0.0.1:0")
            network.ask("laptop", "recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase")
            network.nodes["laptop"] = up(tmp_path / "laptop")
            network.meet()
            new = Program(tmp_path / "laptop", network.nodes["laptop"].s3, "--all-folders", *ALL).bucket()
            old = Bucket(Program(tmp_path / "ann", network.nodes["ann"].s3, key=key).s3, new.name)
            new.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
            new.put_bucket_cors(CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]})
            stored = new.put("k", b"data", Metadata={"a": "b"})
            new.put_object_tagging(Key="k", Tagging={"TagSet": tags})
            new.put("last", Tagging="e=f")

            until(partial(network.has, "ann", f"{new.name}/last"), "the laptop's objects")
            found = old.get_object(Key="k")
            assert (found["Body"].read(), found["Metadata"]) == (b"data", {"a": "b"})
            assert (found["ETag"], found["VersionId"]) == (stored["ETag"], stored["VersionId"])
            assert old.get_bucket_versioning()["Status"] == "Enabled"
            network.ask("ann", "mv", f"{new.name}/k", f"{new.name}/moved")
            until(lambda: new.names() == ["last", "moved"], "the released computer's move")
            assert new.get_object_tagging(Key="moved")["TagSet"] == tags
        finally:
            stop_all(list(network.nodes.values()))


@pytest.mark.big
def test_lifecycle_rules_policies_and_new_keys_wait_for_the_upgrade_of_a_computer_that_would_misread_them(tmp_path):
    network = Network(tmp_path)
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]
    with far_from_aws():
        try:
            network.capsas |= {"ann": released(PREVIOUS), "laptop": TODAY}
            (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
            network.up("ann")
            network.ask("laptop", "recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase")
            network.nodes["laptop"] = up(tmp_path / "laptop")
            network.meet()
            publisher = Program(tmp_path / "laptop", network.nodes["laptop"].s3, "--all-folders", *PUBLISHER)
            bucket = publisher.bucket()
            (tmp_path / "key").write_text("old-app\nold-secret\n")
            new_kinds = (
                ("--all-folders", "--import", str(tmp_path / "key")),
                ("--all-folders", *PUBLISHER),
                ("--folder", "a", "--folder", "b"),
            )

            def add_keys(name, *options):
                adding = ("access", "add", *options)
                return [run(tmp_path / name, *adding, f"key {n}", *kind).code for n, kind in enumerate(new_kinds)]

            def try_to_set_rules():
                bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": rules})
                return True

            def are_accepted():
                with suppress(ClientError):
                    return try_to_set_rules()

            with refused("InvalidRequest"):
                try_to_set_rules()
            with refused("InvalidRequest"):
                publish(bucket)
            assert add_keys("laptop", "--shared") == [7, 7, 7]
            assert all(add_keys("ann")[1:]), "the running node of the previous release would misread a local key"
            stop_all([network.nodes.pop("ann")])
            network.capsas["ann"] = TODAY
            network.up("ann")
            until(are_accepted, "the news of the upgrade")
            assert bucket.get_bucket_lifecycle_configuration()["Rules"] == rules
            publish(bucket)
            assert add_keys("laptop", "--shared") == [0, 0, 0]
        finally:
            stop_all(list(network.nodes.values()))
