"""Today's code serves the storage clusters that releases have made, with their access keys and S3 versions."""

from __future__ import annotations

import json
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from tests.frontends.s3.conftest import Bucket, Program, far_from_aws, refused
from tests.releases.add_cluster import describe_bucket, describe_tags, sees_hosts
from tests.releases.capsas import PREVIOUS, TODAY, released, unpack, until
from tests.releases.homes import CLUSTER_BUCKET, CLUSTERS, FIRST_HOST, RELEASES_WITH_CLUSTERS, SECOND_HOST, THIRD_HOST

RELEASES_WITH_QUORUM = [release for release in RELEASES_WITH_CLUSTERS if release != "0.5.0"]


class FrozenCluster:
    """A copy of the cluster of a release. `expected` is its manifest."""

    def __init__(self, release, folder):
        unpack((CLUSTERS / f"{release}.tar.xz").read_bytes(), folder)
        self.folder = folder
        self.expected = json.loads((CLUSTERS / f"{release}.json").read_text(encoding="utf-8"))
        self.hosts = self.expected.get("hosts", [FIRST_HOST, SECOND_HOST])
        self.nodes = {}

    @contextmanager
    def running(self, capsas):
        """Start some hosts, each with its version of capsa, and wait until they have met."""
        with ExitStack() as stack:
            peers = []
            for host, capsa in capsas.items():
                node = capsa.up(self.folder / host, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0", *peers)
                self.nodes[host] = stack.enter_context(node)
                peers += ["--peer", node.listen[0]]
            for host, capsa in capsas.items():
                until(partial(sees_hosts, capsa, self.folder / host, len(capsas)), f"{host} to meet the others")
            yield

    def running_without(self, absent_host):
        return self.running({host: TODAY for host in self.hosts if host != absent_host})

    def bucket(self, host, key):
        return Bucket(Program(self.folder / host, self.nodes[host].s3, key=key).s3, CLUSTER_BUCKET)

    def bucket_with_new_key(self, host):
        key = TODAY.ask(self.folder / host, "access", "add", "new", "--folder", CLUSTER_BUCKET, "--can", "read")
        return self.bucket(host, key)


@pytest.fixture(params=RELEASES_WITH_CLUSTERS)
def release(request):
    return request.param


@pytest.fixture
def cluster(release, tmp_path):
    with far_from_aws():
        yield FrozenCluster(release, tmp_path)


@pytest.mark.steady
def test_the_access_key_of_a_release_still_reads_every_version_by_its_id(cluster):
    key = cluster.expected["key"]
    with cluster.running_without(SECOND_HOST):
        bucket = cluster.bucket(FIRST_HOST, key)
        assert describe_bucket(bucket) == cluster.expected["bucket"]
        with refused("NoSuchKey"):
            bucket.get("withdrawn")
        with refused("AccessDenied"):
            bucket.s3.create_bucket(Bucket="another")
        with refused("SignatureDoesNotMatch"):
            cluster.bucket(FIRST_HOST, {**key, "secret": "wrong"}).get("annual")


@pytest.mark.steady
def test_the_second_host_of_a_release_serves_every_version_without_the_first(cluster):
    with cluster.running_without(FIRST_HOST):
        assert describe_bucket(cluster.bucket_with_new_key(SECOND_HOST)) == cluster.expected["bucket"]


@pytest.mark.steady
@pytest.mark.parametrize("release", RELEASES_WITH_QUORUM)
def test_the_shared_key_of_a_release_reads_tags_and_cors_rules_and_a_removed_key_stays_removed(cluster):
    with cluster.running_without(FIRST_HOST):
        for host in (SECOND_HOST, THIRD_HOST):
            bucket = cluster.bucket(host, cluster.expected["shared_key"])
            assert describe_tags(bucket) == cluster.expected["tags"]
            assert bucket.get_bucket_cors()["CORSRules"] == cluster.expected["cors"]
            with refused("InvalidAccessKeyId"):
                cluster.bucket(host, cluster.expected["removed_key"]).get("annual")


@pytest.mark.full
@pytest.mark.parametrize("release", RELEASES_WITH_QUORUM)
def test_a_lone_host_of_a_release_with_a_quorum_serves_nothing(cluster):
    with cluster.running({FIRST_HOST: TODAY}):
        program = Program(None, cluster.nodes[FIRST_HOST].s3, key=cluster.expected["key"])
        assert program.ask("GET", f"/{CLUSTER_BUCKET}/annual").status == 503


@pytest.mark.full
@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("upgraded_host", [FIRST_HOST, SECOND_HOST])
def test_a_cluster_with_one_upgraded_host_replicates_new_versions(release, cluster, upgraded_host):
    capsas = dict.fromkeys(cluster.hosts, released(release))
    capsas[upgraded_host] = TODAY
    before = cluster.expected["bucket"]
    [marker] = [marker for marker in before["delete_markers"] if marker["Key"] == "withdrawn"]

    with cluster.running(capsas):
        bucket = cluster.bucket(FIRST_HOST, cluster.expected["key"])
        bucket.put("annual", b"The fourth draft.")
        bucket.delete_object(Key="withdrawn", VersionId=marker["VersionId"])
        capsas[FIRST_HOST].ask(cluster.folder / FIRST_HOST, "wait", "--timeout", "2m")
        written = describe_bucket(bucket)

    assert written["names"] == ["annual", "withdrawn"]
    assert len(written["versions"]) == len(before["versions"]) + 1
    with cluster.running_without(FIRST_HOST):
        assert describe_bucket(cluster.bucket_with_new_key(SECOND_HOST)) == written


@pytest.mark.full
def test_a_cluster_whose_hosts_are_upgraded_together_replicates_new_versions(cluster):
    with cluster.running(dict.fromkeys(cluster.hosts, TODAY)):
        bucket = cluster.bucket(FIRST_HOST, cluster.expected["key"])
        assert describe_bucket(bucket) == cluster.expected["bucket"]
        bucket.put("annual", b"The fourth draft.")
        TODAY.ask(cluster.folder / FIRST_HOST, "wait", "--timeout", "2m")
        written = describe_bucket(bucket)
    assert len(written["versions"]) == len(cluster.expected["bucket"]["versions"]) + 1
    with cluster.running_without(FIRST_HOST):
        assert describe_bucket(cluster.bucket_with_new_key(SECOND_HOST)) == written


@pytest.mark.full
@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("upgraded_host", [FIRST_HOST, SECOND_HOST])
def test_a_host_of_each_release_together_make_a_quorum(cluster, upgraded_host):
    capsas = dict.fromkeys((FIRST_HOST, SECOND_HOST), released(PREVIOUS))
    capsas[upgraded_host] = TODAY
    with cluster.running(capsas):
        cluster.bucket(FIRST_HOST, cluster.expected["key"]).put("annual", b"The fourth draft.")
        assert cluster.bucket(SECOND_HOST, cluster.expected["shared_key"]).get("annual") == b"The fourth draft."
