"""Multipart uploads that the previous release began can be finished after the upgrade."""

from __future__ import annotations

import shutil

import pytest

from tests.frontends.s3.conftest import ALL, Bucket, Program, far_from_aws, refused, up
from tests.frontends.s3.uploads import FIRST, Upload
from tests.releases.capsas import PREVIOUS, TODAY, released


@pytest.mark.full
@pytest.mark.safety
def test_uploads_of_the_previous_release_are_imported_once_and_can_be_finished(tmp_path):
    old, home, saved = released(PREVIOUS), tmp_path / "ann", tmp_path / "saved"
    with far_from_aws():
        old.ask(home, "init", "--name", "Ann", "--copies", "0")
        key = old.ask(home, "access", "add", "app", "--all-folders", *ALL)
        with old.up(home, "--s3", "127.0.0.1:0") as node:
            bucket = Program(home, node.s3, key=key).bucket()
            upload = Upload(bucket, Metadata={"a": "b"}, Tagging="c=d")
            aborted, damaged = Upload(bucket, "aborted"), Upload(bucket, "damaged")
            for one, number, data in ((upload, 1, FIRST), (upload, 2, b"old end"), (aborted, 1, FIRST[::-1])):
                one.send(number, data)
        (home / "uploads" / damaged.named["UploadId"] / "upload").write_bytes(b"damaged")
        shutil.copytree(home / "uploads", saved)

        with up(home, s3=node.s3):
            assert [one["Key"] for one in bucket.list_multipart_uploads()["Uploads"]] == ["aborted", "k"]
            assert not (home / "uploads").exists()
            upload.send(2, b"new end")
            bucket.abort_multipart_upload(**aborted.named)
            assert TODAY.ask(home, "status")["bytes"] < 1.5 * len(FIRST)

        # The folder is still there if the node dies between the import and the deletion.
        shutil.copytree(saved, home / "uploads")
        with up(home, s3=node.s3):
            bucket = Bucket(Program(home, node.s3, key=key).s3, bucket.name)
            upload.through(bucket).complete()
            with refused("NoSuchUpload"):
                bucket.list_parts(**aborted.named)
            assert bucket.get("k") == FIRST + b"new end"
            assert bucket.head_object(Key="k")["Metadata"] == {"a": "b"}
            assert bucket.get_object_tagging(Key="k")["TagSet"] == [{"Key": "c", "Value": "d"}]
