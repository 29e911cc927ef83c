"""A deletion through S3 and a write on another computer that do not know of each other."""

from __future__ import annotations

import pytest

import capsa
from capsa.errors import NotFoundError
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import ALL, Program
from tests.frontends.s3.hosts import cluster


@pytest.mark.full
def test_commands_and_python_report_a_write_that_a_delete_marker_hides(tmp_path):
    with cluster(tmp_path, 2, 1) as (one, two):
        program = Program(one.home, one.s3, "--all-folders", *ALL)
        bucket = program.bucket()
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
        for key in ("plan", "other"):
            bucket.put(key, b"first")
        path = f"{bucket.name}/plan"
        run_well(two.home, "ls")
        one.node.kill()
        run(two.home, "put", "-", "--as", path, "--new-version", "--no-wait", stdin=b"unseen")
        two.node.kill()
        one.up()
        for key in ("other", "plan"):
            bucket.delete_object(Key=key)
        two.up()
        until(lambda: "1 file has conflicting versions" in str(run(two.home, "status").last))
        assert f"{path} was deleted on one of your computers" in run_well(two.home, "ls").stderr
        with capsa.Client(two.home) as client:
            assert client.history(path)[0].file.conflict
            with pytest.raises(NotFoundError, match="another computer stored"):
                client.read(path)
            run_well(two.home, "bin", "restore", path)
            assert (client.read(path), client.look_up(path).conflict) == (b"unseen", False)
