"""One host's target brings back a whole cluster of real hosts, also while some of them run the previous release."""

from __future__ import annotations

import pytest

from tests.big.s3_clients import BUCKET
from tests.big.storage_cluster import storage_cluster
from tests.node.network import noise
from tests.releases.capsas import PREVIOUS, released, until
from tests.walks.disks import disks

pytestmark = [pytest.mark.big, pytest.mark.safety]
QUORUM = '\nconsistency = "quorum"\n'
CORS = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.net"]}]


def read_bucket(s3):
    """Return the versions with their content, the delete markers and the settings of the bucket."""
    listing = s3.list_object_versions(Bucket=BUCKET)
    versions = {
        (one["Key"], one["VersionId"], one["IsLatest"]): s3.get_object(
            Bucket=BUCKET, Key=one["Key"], VersionId=one["VersionId"]
        )["Body"].read()
        for one in listing["Versions"]
    }
    markers = {(one["Key"], one["VersionId"]) for one in listing["DeleteMarkers"]}
    settings = s3.get_bucket_versioning(Bucket=BUCKET)["Status"], s3.get_bucket_cors(Bucket=BUCKET)["CORSRules"]
    return versions, markers, settings


@pytest.mark.parametrize("is_upgrading", [False, True], ids=["upgraded", "during an upgrade"])
def test_a_recovery_from_one_target_brings_back_what_all_hosts_wrote(tmp_path, is_upgrading):
    with storage_cluster(tmp_path) as cluster, disks("backup") as media:
        cluster.found(QUORUM, release=released(PREVIOUS).environment if is_upgrading else None)
        if is_upgrading:
            cluster.upgrade("store1")
        for name in cluster.hosts:
            cluster.wait_until_ready(name)
        first = cluster.hosts["store1"]
        first.ask("target", "add", media / "backup")
        first.ask("kit", "--format", "text", "-o", kit := tmp_path / "kit.txt")

        key = cluster.add_key("store2", "--shared")
        clients = [cluster.client(name, key).s3 for name in cluster.hosts]
        clients[1].create_bucket(Bucket=BUCKET)
        clients[2].put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
        clients[1].put_bucket_cors(Bucket=BUCKET, CORSConfiguration={"CORSRules": CORS})
        for number, s3 in enumerate(clients):
            s3.put_object(Bucket=BUCKET, Key=f"object{number}", Body=noise(2_000_000 + number))
            s3.put_object(Bucket=BUCKET, Key="shared", Body=b"version %d" % number)
        clients[2].delete_object(Bucket=BUCKET, Key="object0")
        written = read_bucket(clients[0])
        until(lambda: first.ask("target", "list")["current"], "the automatic update of the target")
        for host in cluster.hosts.values():
            host.down()

        cluster.hosts["store4"] = new = cluster.prepare("store4")
        new.ask("recover", "--from", media / "backup", "--kit", kit, "--no-passphrase", "--yes")
        for name in ("store1", "store2", "store3"):
            new.ask("revoke", name, "--yes")
        new.up()
        assert read_bucket(cluster.client("store4", key).s3) == written
