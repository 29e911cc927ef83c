"""Make a storage cluster with a release's own code: `python -m tests.releases.add_cluster VERSION`.

The hosts `store1` and `store2` have one owner, and each has a copy of every object. A program has written to a
versioned bucket on `store1`. The object `annual` has three versions, with a delete marker before the last one. The
object `withdrawn` has one version, which a delete marker hides.

The two data directories go into `clusters/VERSION.tar.xz`. `clusters/VERSION.json` has these fields:

    key      the id and the secret of the access key, which may read, add and delete in that bucket
    bucket   what S3 answered about the bucket; see `describe_bucket`

Neither file is ever made again. The nodes listen in 127.83.0.0/16, for the reason that `tests.releases.add` gives.
"""

from __future__ import annotations

import json
import random
import sys
import tempfile
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from tests.frontends.s3.conftest import Bucket, Program, far_from_aws
from tests.releases.add import pack
from tests.releases.capsas import COMMITS, Capsa, install, until
from tests.releases.homes import CLUSTER_BUCKET, CLUSTERS, FIRST_HOST, SECOND_HOST

_SETTINGS: Final = 'preallocation = 0\nsegment_size = "64KiB"\n'
_OBJECT_SIZE: Final = 10_000
"""Large enough that the content is stored in a block, and not in the catalog."""


def describe_bucket(bucket: Bucket) -> dict[str, Any]:
    """Return a bucket's visible names, its delete markers, and its versions, each of which is read by its id."""
    listing = bucket.list_object_versions()
    versions = []
    for version in listing["Versions"]:
        answer = bucket.get_object(Key=version["Key"], VersionId=version["VersionId"])
        headers = {name: answer[name] for name in ("ETag", "ContentType", "Metadata")}
        digest = sha256(answer["Body"].read()).hexdigest()
        versions.append({**_describe_entry(version), **headers, "sha256": digest})
    return {
        "versioning": bucket.get_bucket_versioning()["Status"],
        "names": bucket.names(),
        "versions": versions,
        "delete_markers": [_describe_entry(marker) for marker in listing["DeleteMarkers"]],
    }


def _describe_entry(entry: dict[str, Any]) -> dict[str, Any]:
    fields = {name: entry[name] for name in ("Key", "VersionId", "IsLatest")}
    return {**fields, "LastModified": entry["LastModified"].isoformat()}


def _store_objects(bucket: Bucket) -> dict[str, str]:
    """Create the bucket with its versions and delete markers; return the SHA-256 of each version by its id."""
    digests = {}

    def put(key: str, draft: str) -> None:
        content = random.Random(draft).randbytes(_OBJECT_SIZE)
        answer = bucket.put(key, content, Metadata={"draft": draft}, ContentType="application/pdf")
        digests[answer["VersionId"]] = sha256(content).hexdigest()

    bucket.create_bucket()
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    put("annual", "first")
    put("annual", "second")
    bucket.delete_object(Key="annual")
    put("annual", "third")
    put("withdrawn", "only")
    bucket.delete_object(Key="withdrawn")
    return digests


def sees_both_hosts(capsa: Capsa, home: Path) -> bool:
    return [node["state"] for node in capsa.ask(home, "peers")["nodes"]] == ["alive", "alive"]


def make(capsa: Capsa, folder: Path, kit: Path) -> dict[str, Any]:
    """Make the two data directories in a folder, as the cluster guide does; return what must come out of them."""
    first = folder / FIRST_HOST
    second = folder / SECOND_HOST
    for home in (first, second):
        home.mkdir(mode=0o700, parents=True)
        (home / "capsa.toml").write_text(_SETTINGS)

    capsa.ask(first, "init", "--name", FIRST_HOST, "--copies", "1", "--no-passphrase")
    with capsa.up(first, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0", listen="tcp://127.83.1.1:0") as first_node:
        capsa.ask(first, "kit", "--format", "text", "-o", kit)
        capsa.ask(second, "recover", "--kit", kit, "--name", SECOND_HOST, "--replaces", "", "--no-passphrase")
        with capsa.up(second, "--http", "off", listen="tcp://127.83.1.2:0") as second_node:
            until(lambda: sees_both_hosts(capsa, first), "the hosts to meet")
            key = capsa.ask(first, "access", "add", "app", "--folder", CLUSTER_BUCKET, "--can", "read,add,delete")
            bucket = Bucket(Program(first, first_node.s3, key=key).s3, CLUSTER_BUCKET)
            digests = _store_objects(bucket)
            capsa.ask(first, "wait")
            described = describe_bucket(bucket)
    for node in (first_node, second_node):
        node.log.unlink()

    read_back = {version["VersionId"]: version["sha256"] for version in described["versions"]}
    assert read_back == digests, "the release does not return what was stored"
    return {"key": {"id": key["id"], "secret": key["secret"]}, "bucket": described}


def main(version: str) -> None:
    """Add the cluster of a release to those that are kept."""
    archive = CLUSTERS / f"{version}.tar.xz"
    manifest = CLUSTERS / f"{version}.json"
    if archive.exists() or manifest.exists():
        sys.exit(f"{archive} is there already, and is never made again.")
    with tempfile.TemporaryDirectory() as place, far_from_aws():
        release = install(COMMITS[version], Path(place, "code"))
        folder = Path(place, "kept")
        expected = make(release, folder, kit=Path(place, "kit.txt"))
        CLUSTERS.mkdir(exist_ok=True)
        archive.write_bytes(pack(folder))
        manifest.write_text(json.dumps(expected, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
