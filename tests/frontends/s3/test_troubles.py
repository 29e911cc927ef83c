"""S3 while computers sleep, die or are lost, and while the keys are locked."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

import capsa
from capsa.api.web.endpoint import saved_address
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.s3.conftest import ALL, Bucket, Program, refused, up
from tests.frontends.s3.meeting import meet
from tests.frontends.s3.uploads import FIRST, Upload

pytestmark = pytest.mark.steady


def test_what_succeeded_outlives_the_computer_and_nothing_succeeds_alone(tmp_path):
    ann, ben, new = (tmp_path / name for name in ("ann", "ben", "new"))
    (tmp_path / "phrase").write_text(run_well(ann, "init", "--name", "Ann", "--copies", "1").last["phrase"])
    with ExitStack() as nodes:
        node = nodes.enter_context(up(ann))
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        holder = nodes.enter_context(up(ben, s3="off"))
        assert holder.s3 is None
        meet(ann)
        bucket = Program(ann, node.s3, "--all-folders", *ALL).bucket()
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
        first = bucket.put("k", b"old", Metadata={"a": "b"})
        bucket.put("hidden", b"kept")
        bucket.delete_object(Key="hidden")
        (upload := Upload(bucket, "parts")).send(1, FIRST)

        node.kill()
        node = nodes.enter_context(up(ann, s3=node.s3, listen=node.listen[0]))
        upload.send(2, b"end")
        holder.stop()
        for deed in (lambda: bucket.put("k", b"new"), upload.complete):
            with refused("ServiceUnavailable"):
                deed()
        assert bucket.get("k") == b"old"
        nodes.enter_context(up(ben, listen=holder.listen[0], s3="off"))
        meet(ann)
        upload.complete()
        node.kill()

        run_well(new, "recover", run_well(ben, "card").last["card"], "--phrase-file", str(tmp_path / "phrase"))
        bucket = Bucket(Program(new, nodes.enter_context(up(new)).s3, "--all-folders").s3, bucket.name)
        assert (bucket.names(), bucket.get("parts"), bucket.versions("hidden")) == (
            ["k", "parts"],
            FIRST + b"end",
            [b"kept"],
        )
        found = bucket.head_object(Key="k")
        assert (found["ETag"], found["VersionId"], found["Metadata"]) == (first["ETag"], first["VersionId"], {"a": "b"})
        assert bucket.put("k", b"from the new one")["VersionId"]


def test_http_refuses_a_file_that_no_holder_takes_unless_it_is_not_to_wait_or_nobody_has_joined(tmp_path):
    ann, ben = tmp_path / "ann", tmp_path / "ben"
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with up(ann) as node:
        program = Program(ann, node.s3, "--all-folders")
        program.url, login = saved_address(ann), {"authorization": f"Bearer {program.key['secret']}"}

        def ask(method, path, body=None):
            return program.send(method, f"/api/v1/files/{path}", body, login)

        assert ask("PUT", "d/a", b"old").status == 201
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with up(ben, s3="off"):
            meet(ann)
        assert [ask("PUT", "d/a", body).status for body in (b"small", FIRST, iter([b"streamed"]))] == [503] * 3
        assert ask("GET", "d/a").body == b"old"
        assert [ask("PUT", path, b"new").status for path in ("d/a?wait=false", "d/a")] == [201, 503]
        assert ask("DELETE", "d/a").status == 200


@pytest.mark.full
def test_locked_keys_are_a_refusal_with_its_reason(tmp_path):
    home, file = tmp_path / "ann", tmp_path / "passphrase"
    capsa.create_home(home, name="Ann", copies=0, passphrase="open sesame")
    file.touch(0o600)
    file.write_text("open sesame")
    with up(home) as node:
        program = Program(home, node.s3, "--all-folders")
        for how in ((), ("--unattended",)):
            with refused("AccessDenied") as caught:
                program.s3.list_buckets()
            assert "capsa unlock" in str(caught.value)
            assert "refused by S3" in str(run(home, "doctor").last["checks"])
            assert not run(home, "unlock", "--passphrase-file", str(file), *how).code
            program.bucket().put("k", b"1")
            assert "refused by S3" not in str(run(home, "doctor").last["checks"])
            run_well(home, "lock", *how)
        with refused("AccessDenied"):
            program.s3.list_buckets()
