"""Today's code serves the storage clusters that releases have made, with their access keys and S3 versions."""

from __future__ import annotations

import json
from contextlib import contextmanager

import pytest

from tests.frontends.s3.conftest import Bucket, Program, far_from_aws, refused, up
from tests.releases.add_cluster import describe_bucket, sees_both_hosts
from tests.releases.capsas import TODAY, released, unpack, until
from tests.releases.homes import CLUSTER_BUCKET, CLUSTERS, FIRST_HOST, RELEASES_WITH_CLUSTERS, SECOND_HOST

pytestmark = pytest.mark.parametrize("release", RELEASES_WITH_CLUSTERS)


@pytest.fixture
def expected(release, tmp_path):
    """Unpack the cluster into `tmp_path`, and provide its manifest."""
    unpack((CLUSTERS / f"{release}.tar.xz").read_bytes(), tmp_path)
    with far_from_aws():
        yield json.loads((CLUSTERS / f"{release}.json").read_text(encoding="utf-8"))


def open_bucket(home, node, key):
    return Bucket(Program(home, node.s3, key=key).s3, CLUSTER_BUCKET)


@contextmanager
def serve_with_new_key(home):
    """Start a host alone, and provide its bucket. An access key exists only on the host that created it."""
    with up(home) as node:
        key = TODAY.ask(home, "access", "add", "new", "--folder", CLUSTER_BUCKET, "--can", "read,add,delete")
        yield open_bucket(home, node, key)


@pytest.mark.steady
def test_the_access_key_of_a_release_still_reads_every_version_by_its_id(expected, tmp_path):
    home = tmp_path / FIRST_HOST
    with up(home) as node:
        bucket = open_bucket(home, node, expected["key"])
        assert describe_bucket(bucket) == expected["bucket"]
        with refused("NoSuchKey"):
            bucket.get("withdrawn")
        with refused("AccessDenied"):
            bucket.s3.create_bucket(Bucket="another")
        with refused("SignatureDoesNotMatch"):
            open_bucket(home, node, {**expected["key"], "secret": "wrong"}).get("annual")


@pytest.mark.steady
def test_the_second_host_of_a_release_serves_every_version_without_the_first(expected, tmp_path):
    with serve_with_new_key(tmp_path / SECOND_HOST) as bucket:
        assert describe_bucket(bucket) == expected["bucket"]


@pytest.mark.full
@pytest.mark.parametrize("upgraded_host", [FIRST_HOST, SECOND_HOST])
def test_a_cluster_with_one_upgraded_host_replicates_new_versions(release, expected, upgraded_host, tmp_path):
    first = tmp_path / FIRST_HOST
    second = tmp_path / SECOND_HOST
    capsas = dict.fromkeys((FIRST_HOST, SECOND_HOST), released(release))
    capsas[upgraded_host] = TODAY
    [marker] = [marker for marker in expected["bucket"]["delete_markers"] if marker["Key"] == "withdrawn"]

    with (
        capsas[FIRST_HOST].up(first, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0") as node,
        capsas[SECOND_HOST].up(second, "--http", "off", "--peer", node.listen[0]),
    ):
        until(lambda: sees_both_hosts(capsas[FIRST_HOST], first), "the hosts to meet")
        bucket = open_bucket(first, node, expected["key"])
        bucket.put("annual", b"The fourth draft.")
        bucket.delete_object(Key="withdrawn", VersionId=marker["VersionId"])
        capsas[FIRST_HOST].ask(first, "wait", "--timeout", "2m")
        written = describe_bucket(bucket)

    assert written["names"] == ["annual", "withdrawn"]
    assert len(written["versions"]) == len(expected["bucket"]["versions"]) + 1
    with serve_with_new_key(second) as bucket:
        assert describe_bucket(bucket) == written
