"""The shipped configuration of HAProxy, in front of three hosts."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock
from capsa.api.web.certificates import own_certificate
from capsa.frontends.http.admission import CONNECTIONS_MAX
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import ALL, MIB, Bucket, Program, far_from_aws
from tests.frontends.s3.hosts import ask, cluster, connect
from tests.frontends.s3.uploads import Upload

pytestmark = pytest.mark.big
CONFIGURATION = Path(__file__).parents[2] / "packages" / "haproxy" / "haproxy.cfg"
PROGRAM = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
URL = "https://127.0.0.1:8443"


@contextmanager
def haproxy(folder, hosts, authorities):
    """Run HAProxy with only the addresses and files changed, and yield the certificate that clients trust."""
    folder.mkdir()
    shutil.copy(own_certificate(folder, SystemClock()).path, folder / "front.pem")
    changes = {"/etc/haproxy/capsa": str(folder), "bind :443": "bind 127.0.0.1:8443", "/dev/log": "stderr"}
    for number, (host, authority) in enumerate(zip(hosts, authorities, strict=True), 1):
        shutil.copy(authority, folder / f"store{number}.pem")
        changes[f"store{number}:4750"] = host.s3.removeprefix("https://")
    text = CONFIGURATION.read_text()
    for old, new in changes.items():
        assert old in text
        text = text.replace(old, new)
    (folder / "haproxy.cfg").write_text(text)
    command = [PROGRAM, "-db", "-f", folder / "haproxy.cfg"]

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


def test_no_request_fails_in_a_rolling_restart(tmp_path, hosts):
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
        until(lambda: log.read_text().rfind("capsa/store1 is DOWN") > log.read_text().rfind("capsa/store1 is UP"))
        assert all(bucket.get(name) for name in bucket.names()[:20])
        assert all(f"] {host.home.name} " in log.read_text() for host in hosts)
        assert "Signature" not in log.read_text()


def test_a_host_with_an_unknown_certificate_gets_no_request(tmp_path, hosts):
    with haproxy(tmp_path / "haproxy", hosts, [hosts[1].authority, hosts[2].authority, hosts[0].authority]) as trusted:
        assert ask(URL, "/readyz", authority=trusted).status == 503


@pytest.fixture
def balanced(tmp_path, hosts):
    """A bucket behind the load balancer, and the certificate that its clients trust."""
    key = run_well(hosts[0].home, "access", "add", "app", "--all-folders", "--shared", *ALL).last
    with haproxy(tmp_path / "haproxy", hosts, [host.authority for host in hosts]) as trusted:
        bucket = Bucket(Program(None, URL, key=key).client(verify=trusted), "films")
        bucket.create_bucket()
        yield bucket, trusted


def test_the_requests_for_one_object_go_to_all_hosts_whatever_name_the_client_uses(tmp_path, balanced):
    bucket, trusted = balanced
    bucket.put("one", b"film")
    assert [bucket.get("one") for _ in range(6)] == [b"film"] * 6
    log = tmp_path / "haproxy" / "log"
    until(lambda: log.read_text().count("GET /films/one") == 6)
    assert len(set(re.findall(r"\] (store\d) .* GET /films/one", log.read_text()))) == 3
    assert ask(URL, "/readyz", authority=trusted, Host="s3.example.net").status == 200


def test_an_upload_that_is_refused_before_its_body_closes_the_connection(balanced):
    bucket, trusted = balanced
    bucket.put("lock", b"first")
    link = bucket.s3.generate_presigned_url("put_object", {"Bucket": "films", "Key": "lock"})
    headers = {"If-None-Match": "*", "Expect": "100-continue", "Content-Length": "100000"}
    with closing(connect(URL, trusted)) as connection:
        connection.request("PUT", link.removeprefix(URL), headers=headers)
        with connection.getresponse() as response:
            assert (response.status, response.will_close) == (412, True)


def test_an_object_may_have_more_metadata_than_haproxy_allows_by_default(balanced):
    bucket, _ = balanced
    metadata = {f"k{number}": "v" for number in range(200)}
    bucket.s3.put_object(Bucket="films", Key="one", Body=b"film", Metadata=metadata)
    link = bucket.s3.generate_presigned_url("get_object", {"Bucket": "films", "Key": "one"})
    # Python's own HTTP client accepts only 100 headers.
    fetched = subprocess.run(
        ["curl", "-sf", "--noproxy", "*", "--cacert", balanced[1], link], capture_output=True, check=True
    )
    assert fetched.stdout == b"film"


def test_haproxy_accepts_a_host_whose_name_does_not_resolve(tmp_path, balanced):
    file = tmp_path / "haproxy" / "haproxy.cfg"
    file.write_text(file.read_text() + "    server store4 gone.invalid:4750 ca-file store1.pem\n")
    # Without a network, no name server is asked.
    subprocess.run(["unshare", "--net", PROGRAM, "-c", "-f", file], check=True)


def test_the_configuration_has_the_settings_that_only_other_versions_or_faults_exercise():
    """HAProxy 3.3 needs a fixed server name, and only a `server` line applies the timeout for a dead host."""
    text = re.sub(r"#.*", "", CONFIGURATION.read_text())
    assert re.search(r"default-server .* sni str\(localhost\)", text)
    servers = re.findall(r"^ +server .*", text, re.MULTILINE)
    assert servers and all(" tcp-ut " in line for line in servers)
    busy, idle = re.search(r"maxconn (\d+) pool-max-conn (\d+)", text).groups()
    # Each of two load balancers also has one connection for its checks.
    assert 2 * (int(busy) + int(idle) + 1) <= CONNECTIONS_MAX
