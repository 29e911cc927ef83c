"""Applications that need atomic conditional writes, or uploads that every host knows, as clients of a cluster."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from tests.big.s3_clients import BUCKET, RecordingClient
from tests.releases.capsas import until

_PART_SIZE: Final = 5 * 1024 * 1024
_REGISTRY: Final = "127.0.0.1:5000"
_APPEND: Final = """
import sys, deltalake, pyarrow
for number in range(int(sys.argv[2]), int(sys.argv[3])):
    deltalake.write_deltalake(sys.argv[1], pyarrow.table({"number": [number]}), mode="append",
                              commit_properties=deltalake.CommitProperties(max_commit_retries=100))
"""
_READ: Final = """
import sys, deltalake, pyarrow
query = deltalake.QueryBuilder().register("numbers", deltalake.DeltaTable(sys.argv[1]))
print(sorted(pyarrow.table(query.execute("SELECT number FROM numbers").read_all())["number"].to_pylist()))
"""


class LongUpload:
    """A multipart upload that a test advances part by part."""

    def __init__(self, client: RecordingClient, key: str) -> None:
        self._s3 = client.s3
        self._named = {"Bucket": BUCKET, "Key": key}
        self._id = self._s3.create_multipart_upload(**self._named)["UploadId"]
        self._parts: list[dict[str, Any]] = []
        self._digest = hashlib.sha256()

    def add_part(self) -> None:
        number, content = len(self._parts) + 1, os.urandom(_PART_SIZE)
        reply = self._s3.upload_part(**self._named, UploadId=self._id, PartNumber=number, Body=content)
        self._parts.append({"PartNumber": number, "ETag": reply["ETag"]})
        self._digest.update(content)

    def complete_and_check(self) -> None:
        self._s3.complete_multipart_upload(**self._named, UploadId=self._id, MultipartUpload={"Parts": self._parts})
        assert hashlib.sha256(self._s3.get_object(**self._named)["Body"].read()).digest() == self._digest.digest()


def append_to_delta_table(environment: Mapping[str, str], commits: int) -> list[int]:
    """Let two writers append the numbers from 1 to twice `commits`, each in a commit; return the table's numbers."""

    def command(script: str, *numbers: int) -> list[str]:
        return [sys.executable, "-c", script, f"s3://{BUCKET}/table", *map(str, numbers)]

    subprocess.run(command(_APPEND, 0, 1), env=environment, check=True)
    with (
        subprocess.Popen(command(_APPEND, 1, commits + 1), env=environment) as first,
        subprocess.Popen(command(_APPEND, commits + 1, 2 * commits + 1), env=environment) as second,
    ):
        assert (first.wait(), second.wait()) == (0, 0)
    return json.loads(subprocess.run(command(_READ), env=environment, check=True, stdout=subprocess.PIPE).stdout)


@contextmanager
def docker_registry(environment: Mapping[str, str], folder: Path) -> Iterator[None]:
    """Run Debian's registry of container images, with its storage in the cluster."""
    assert shutil.which("docker-registry"), "run '.ci/install big'"
    s3 = {"region": "us-east-1", "regionendpoint": environment["AWS_ENDPOINT_URL"], "bucket": BUCKET}
    storage = {"s3": {**s3, "rootdirectory": "/registry"}, "redirect": {"disable": True}}
    settings = folder / "registry.yml"
    settings.write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": _REGISTRY}}))

    def answers() -> bool:
        with suppress(OSError):
            return bool(_ask("GET", "/v2/"))
        return False

    command = ["docker-registry", "serve", settings]
    with (
        (folder / "registry.log").open("wb") as log,
        subprocess.Popen(command, env=environment, stdout=log, stderr=log) as process,
    ):
        try:
            until(answers, "the registry")
            yield
        finally:
            process.terminate()


def push_and_pull_image() -> None:
    """Push an image with one layer in two chunks, as a client of a registry does, and fetch it again."""
    layer = os.urandom(3 * _PART_SIZE)
    configuration = json.dumps({"architecture": "amd64", "os": "linux"}).encode()
    manifest = {
        "schemaVersion": 2,
        "config": _push_blob(configuration, "application/vnd.oci.image.config.v1+json"),
        "layers": [_push_blob(layer, "application/vnd.oci.image.layer.v1.tar")],
    }
    kind = "application/vnd.oci.image.manifest.v1+json"
    _ask("PUT", "/v2/image/manifests/latest", json.dumps(manifest).encode(), kind)
    pulled = json.loads(_ask("GET", "/v2/image/manifests/latest", kind=kind)[1])
    assert _ask("GET", f"/v2/image/blobs/{pulled['layers'][0]['digest']}")[1] == layer


def _push_blob(content: bytes, kind: str) -> dict[str, Any]:
    place, digest = _ask("POST", "/v2/image/blobs/uploads/")[0], f"sha256:{hashlib.sha256(content).hexdigest()}"
    for chunk in (content[: len(content) // 2], content[len(content) // 2 :]):
        place, _ = _ask("PATCH", place, chunk)
    _ask("PUT", f"{place}&digest={digest}")
    return {"mediaType": kind, "digest": digest, "size": len(content)}


def _ask(method: str, path: str, body: bytes = b"", kind: str = "application/octet-stream") -> tuple[str, bytes]:
    """Return the path to which the registry's answer points, and its body."""
    origin = f"http://{_REGISTRY}"
    request = urllib.request.Request(origin + path, body or None, {"Content-Type": kind, "Accept": kind}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return response.headers.get("Location", "").removeprefix(origin), response.read()
