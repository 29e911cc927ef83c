"""Make a storage cluster with a release's own code: `python -m tests.releases.add_cluster VERSION`.

The hosts `store1`, `store2` and `store3` have one owner and a quorum, and each has a copy of every object. A program
has written to a versioned bucket, through the hosts in turn. The object `annual` has three versions, with a delete
marker before the last one. The object `withdrawn` has one version, which a delete marker hides. The versions have tags,
and the bucket has a CORS rule.

The data directories go into `clusters/VERSION.tar.xz`. `clusters/VERSION.json` has these fields:

    hosts         the names of the data directories
    key           the id and the secret of an access key of `store1`, which may read, add and delete in that bucket
    shared_key    the same for a key that works on all hosts
    removed_key   the same for a shared key that was removed
    bucket        what S3 answered about the bucket; see `describe_bucket`
    tags          the tags of each version, by its id
    cors          the bucket's CORS rules

The cluster of release 0.5.0 has two hosts without a quorum, and only the fields `key` and `bucket`.

Neither file is ever made again. The nodes listen in 127.83.0.0/16, for the reason that `tests.releases.add` gives.
"""

from __future__ import annotations

import json
import random
import sys
import tempfile
from contextlib import ExitStack
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.s3.conftest import Bucket, Program, far_from_aws
from tests.releases.add import pack
from tests.releases.capsas import COMMITS, Capsa, install, until
from tests.releases.homes import CLUSTER_BUCKET, CLUSTERS, FIRST_HOST, SECOND_HOST, THIRD_HOST

_SETTINGS: Final = 'preallocation = 0\nsegment_size = "64KiB"\nconsistency = "quorum"\n'
_HOSTS: Final = (FIRST_HOST, SECOND_HOST, THIRD_HOST)
_CORS_RULES: Final = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.net"]}]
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


def describe_tags(bucket: Bucket) -> dict[str, list[dict[str, str]]]:
    """Return the tags of each version in a bucket, by the version's id."""
    return {
        version["VersionId"]: bucket.get_object_tagging(Key=version["Key"], VersionId=version["VersionId"])["TagSet"]
        for version in bucket.list_object_versions()["Versions"]
    }


def _store_objects(first: Bucket, second: Bucket, third: Bucket) -> dict[str, str]:
    """Create and fill the bucket through three hosts; return the SHA-256 of each version by its id."""
    digests = {}

    def put(bucket: Bucket, key: str, draft: str) -> None:
        content = random.Random(draft).randbytes(_OBJECT_SIZE)
        labels = {"Metadata": {"draft": draft}, "ContentType": "application/pdf", "Tagging": f"draft={draft}"}
        digests[bucket.put(key, content, **labels)["VersionId"]] = sha256(content).hexdigest()

    first.create_bucket()
    first.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    second.put_bucket_cors(CORSConfiguration={"CORSRules": _CORS_RULES})
    put(first, "annual", "first")
    put(second, "annual", "second")
    third.delete_object(Key="annual")
    put(third, "annual", "third")
    first.put_object_tagging(Key="annual", Tagging={"TagSet": [{"Key": "approved", "Value": "yes"}]})
    put(first, "withdrawn", "only")
    second.delete_object(Key="withdrawn")
    return digests


def sees_hosts(capsa: Capsa, home: Path, count: int) -> bool:
    """Return whether a host finds `count` hosts alive, including itself."""
    return [node["state"] for node in capsa.ask(home, "peers")["nodes"]].count("alive") == count


def _add_key(capsa: Capsa, home: Path, name: str, *options: str) -> dict[str, str]:
    key = capsa.ask(home, "access", "add", name, "--folder", CLUSTER_BUCKET, "--can", "read,add,delete", *options)
    return {"id": key["id"], "secret": key["secret"]}


def _start_hosts(capsa: Capsa, homes: list[Path], kit: Path, stack: ExitStack) -> list[NodeProcess]:
    """Set up and start the hosts one by one, as the cluster guide does. They run until `stack` is closed."""
    nodes: list[NodeProcess] = []
    for number, home in enumerate(homes, start=1):
        home.mkdir(mode=0o700, parents=True)
        (home / "capsa.toml").write_text(_SETTINGS)
        if nodes:
            capsa.ask(homes[0], "kit", "--format", "text", "-o", kit)
            capsa.ask(home, "join", "--kit", kit, "--name", home.name, "--no-passphrase")
            kit.unlink()
        else:
            capsa.ask(home, "init", "--name", home.name, "--copies", "2", "--no-passphrase")
        node = capsa.up(home, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0", listen=f"tcp://127.83.1.{number}:0")
        stack.callback(node.log.unlink)
        nodes.append(stack.enter_context(node))
        until(partial(sees_hosts, capsa, home, number), f"{home.name} to meet the others")
    return nodes


def make(capsa: Capsa, folder: Path, kit: Path) -> dict[str, Any]:
    """Make the data directories in a folder; return what must come out of them."""
    homes = [folder / name for name in _HOSTS]
    with ExitStack() as stack:
        nodes = _start_hosts(capsa, homes, kit, stack)
        keys = {
            "key": _add_key(capsa, homes[0], "local"),
            "shared_key": _add_key(capsa, homes[0], "app", "--shared"),
            "removed_key": _add_key(capsa, homes[1], "former app", "--shared"),
        }
        capsa.ask(homes[2], "access", "remove", "former app")
        first, second, third = (
            Bucket(Program(home, node.s3, key=keys["shared_key"]).s3, CLUSTER_BUCKET)
            for home, node in zip(homes, nodes, strict=True)
        )
        digests = _store_objects(first, second, third)
        for home in homes:
            capsa.ask(home, "wait")
        described = describe_bucket(first)
        tags = describe_tags(first)

    read_back = {version["VersionId"]: version["sha256"] for version in described["versions"]}
    assert read_back == digests, "the release does not return what was stored"
    return {"hosts": _HOSTS, **keys, "bucket": described, "tags": tags, "cors": _CORS_RULES}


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
