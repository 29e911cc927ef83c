"""Garage, an S3 store for machines in several places: four storage nodes, and a gateway node that fetches."""

from __future__ import annotations

import hashlib
import hmac
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import quote, urlencode

from benchmarks.peers import over_http
from benchmarks.peers.daemons import Daemons, daemons, free_ports
from benchmarks.peers.http_store import HttpStore
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.tools import Package, Program, from_conda_forge

_BUCKET = "bench"
_REGION = "us-east-1"
_ALGORITHM = "AWS4-HMAC-SHA256"


def presigned(method: str, host: str, path: str, key: tuple[str, str], now: time.struct_time) -> str:
    """Return a URL that is valid for a day (AWS Signature Version 4); `key` is an ID and its secret."""
    key_id, secret = key
    date = time.strftime("%Y%m%dT%H%M%SZ", now)
    scope = f"{date[:8]}/{_REGION}/s3/aws4_request"
    query = urlencode(
        {
            "X-Amz-Algorithm": _ALGORITHM,
            "X-Amz-Credential": f"{key_id}/{scope}",
            "X-Amz-Date": date,
            "X-Amz-Expires": 24 * 3600,
            "X-Amz-SignedHeaders": "host",
        }
    )
    request = f"{method}\n{quote(path)}\n{query}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD"
    signed = f"{_ALGORITHM}\n{date}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    signature = f"AWS4{secret}".encode()
    for text in (*scope.split("/"), signed):
        signature = hmac.digest(signature, text.encode(), "sha256")
    return f"http://{host}{quote(path)}?{query}&X-Amz-Signature={signature.hex()}"


def configuration(
    home: Path, secret: str, rpc: int, s3: int, admin: int, *, copies: int = COPIES, region: str = _REGION
) -> str:
    """Return the TOML of a node that listens on these ports of loopback, and discovers no other node."""
    return f"""
        metadata_dir = '{home}/meta'
        data_dir = '{home}/data'
        metadata_fsync = true
        data_fsync = true
        replication_factor = {copies}
        rpc_secret = '{secret}'
        rpc_bind_addr = '127.0.0.1:{rpc}'
        rpc_public_addr = '127.0.0.1:{rpc}'
        s3_api = {{ api_bind_addr = '127.0.0.1:{s3}', s3_region = '{region}' }}
        admin = {{ api_bind_addr = '127.0.0.1:{admin}', admin_token = '{secret}' }}
    """


def _sees(port: int, token: str, storage_nodes: int) -> bool:
    """Whether a node answers, and is connected to that many storage nodes."""
    health = over_http.ask(f"http://127.0.0.1:{port}/v2/GetClusterHealth", {"Authorization": f"Bearer {token}"})
    return bool(health and health.get("storageNodesUp") == storage_nodes)


def start_cluster(
    garage: Program, folder: Path, running: Daemons, *, gateway: bool
) -> tuple[list[str], tuple[str, str]]:
    """Start the storage nodes and maybe a gateway, and make a bucket; return where each answers S3, and a key."""
    key_id, secret = key = f"GK{secrets.token_hex(12)}", secrets.token_hex(32)
    first = partial(garage.run, "--config", folder / "node0.toml")
    hosts, admins = [], []
    addresses: list[str] = []
    for number in range(COPIES + gateway):
        rpc, s3, admin = free_ports(3)
        path = folder / f"node{number}.toml"
        path.write_text(configuration(folder / path.stem, secret, rpc, s3, admin))
        running.start(path.stem, (garage.path, "--config", path, "server"))
        running.wait(partial(_sees, admin, secret, 0))
        for address in addresses:
            garage.run("--config", path, "node", "connect", address)
        addresses.append(garage.run("--config", path, "node", "id", "--quiet"))
        role = "--capacity=1TB" if number < COPIES else "--gateway"
        first("layout", "assign", f"--zone={path.stem}", role, addresses[-1].partition("@")[0])
        hosts.append(f"127.0.0.1:{s3}")
        admins.append(admin)
    first("layout", "apply", "--version=1")
    running.wait(lambda: all(_sees(admin, secret, COPIES) for admin in admins))
    first("key", "import", "--yes", *key)
    first("bucket", "create", _BUCKET)
    first("bucket", "allow", "--read", "--write", f"--key={key_id}", _BUCKET)
    return hosts, key


@contextmanager
def _run(garage: Program, folder: Path) -> Iterator[HttpStore]:
    with daemons(folder) as running:
        hosts, key = start_cluster(garage, folder, running, gateway=True)

        def url(method: str, host: str, name: str) -> str:
            return presigned(method, host, f"/{_BUCKET}/{name}", key, time.gmtime())

        yield HttpStore(running, partial(url, "PUT", hosts[0]), lambda name, _: url("GET", hosts[-1], name))


GARAGE = Peer(
    facts=Facts(
        name="Garage",
        copies=COPIES,
        encrypted=False,
        synced="3 of 4 copies",
        settings=(
            "four storage nodes, with data_fsync and metadata_fsync turned on; the first puts, and answers when three"
            " have the file; a gateway node fetches; over S3, one request for a file, its content not signed"
        ),
    ),
    obtain=Package("garage", "2.2.0", "garage", from_conda_forge).obtain,
    run=_run,
)
