"""The shipped configuration of HAProxy, in front of three hosts."""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock
from capsa.api.web.certificates import own_certificate
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import ALL, MIB, Bucket, Program, far_from_aws
from tests.frontends.s3.hosts import ask, cluster
from tests.frontends.s3.uploads import Upload

pytestmark = pytest.mark.big
CONFIGURATION = Path(__file__).parents[2] / "packages" / "haproxy" / "haproxy.cfg"
URL = "https://127.0.0.1:8443"


@contextmanager
def haproxy(folder, hosts, authorities):
    """Run HAProxy with only the addresses and files changed, and yield the certificate that clients trust."""
    folder.mkdir()
    shutil.copy(own_certificate(folder, SystemClock()).path, folder / "front.pem")
    changes = {"/etc/haproxy/capsa": str(folder), "bind :443": "bind 127.0.0.1:8443", "/dev/log": "stderr"}
    for number, (host, authority) in enumerate(zip(hosts, authorities, strict=True), 1):
        shutil.copy(authority, folder / f"store{number}.pem")
        changes[f"192.0.2.{number}:4750"] = host.s3.removeprefix("https://")
    text = CONFIGURATION.read_text()
    for old, new in changes.items():
        assert old in text
        text = text.replace(old, new)
    (folder / "haproxy.cfg").write_text(text)
    command = [shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin"), "-db", "-f", folder / "haproxy.cfg"]

    def answers():
        with suppress(ConnectionError):
            return ask(URL, "/", authority=folder / "certificate.pem")

    with (folder / "log").open("w") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            until(answers)
            yield str(folder / "certificate.pem")
        finally:
            process.kill()


@pytest.fixture
def hosts(tmp_path):
    with far_from_aws(), cluster(tmp_path, 3, copies=2, s3="https://127.0.0.1:0") as hosts:
        yield hosts


def test_no_request_fails_in_a_rolling_restart_and_the_parts_of_an_upload_meet_on_one_host(tmp_path, hosts):
    key = run_well(hosts[0].home, "access", "add", "app", "--all-folders", "--shared", *ALL).last
    with haproxy(tmp_path / "haproxy", hosts, [host.authority for host in hosts]) as trusted:
        # These clients repeat nothing.
        clients = [Bucket(Program(None, URL, key=key).client(verify=trusted), "films") for _ in range(3)]
        bucket, has_ended = clients[0], threading.Event()
        bucket.create_bucket()
        for name in ("a", "b c", "d/é+%", "e/f", "g", "h"):
            upload = Upload(bucket, name)
            for number in (1, 2):
                upload.send(number, bytes(5 * MIB))
            upload.complete()
        link = bucket.s3.generate_presigned_url("get_object", {"Bucket": "films", "Key": "a"})
        assert ask(URL, link.removeprefix(URL), authority=trusted).status == 200

        def work(client):
            while not has_ended.is_set():
                name, body = os.urandom(8).hex(), os.urandom(50_000)
                client.put(name, body)
                assert client.get(name) == body

        log = tmp_path / "haproxy" / "log"
        with ThreadPoolExecutor() as pool:
            working = [pool.submit(work, client) for client in clients]
            try:
                for host in hosts:
                    assert host.node.stop() == 0
                    host.up()
                    until(lambda host=host: f"capsa/{host.home.name} is UP" in log.read_text())
            finally:
                has_ended.set()
        for one in working:
            one.result()

        hosts[0].node.kill()
        assert all(bucket.get(name) for name in bucket.names()[:20])
        assert all(f"] {host.home.name} " in log.read_text() for host in hosts)
        assert "Signature" not in log.read_text()


def test_a_host_with_an_unknown_certificate_gets_no_request(tmp_path, hosts):
    with haproxy(tmp_path / "haproxy", hosts, [hosts[1].authority, hosts[2].authority, hosts[0].authority]) as trusted:
        assert ask(URL, "/readyz", authority=trusted).status == 503
