"""What clients, load balancers and other hosts see of a host that stops."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
from contextlib import closing

import pytest

import capsa
from capsa.api.web.endpoint import read_token
from capsa.frontends.cli.demo.processes import NodeProcess, command
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import ALL, MIB, Program, answer_of, up
from tests.frontends.s3.hosts import ask, cluster, connect

pytestmark = pytest.mark.full


def make_home(folder, timeout):
    capsa.create_home(home := folder / "ann", name="Ann", copies=0)
    (home / "capsa.toml").write_text(f'shutdown_timeout = "{timeout}"\n')
    return home


def begin_upload(program, connection):
    """Send the head of an upload of two bytes, and wait until the server asks for them."""
    headers = {**program.sign("PUT", "/films/late"), "content-length": "2", "expect": "100-continue"}
    connection.request("PUT", "/films/late", None, headers)
    assert connection.sock.recv(25).startswith(b"HTTP/1.1 100")


def is_listening(url):
    with closing(connect(url.replace("https:", "http:"))) as connection:
        try:
            connection.connect()
        except ConnectionError:
            return False
    return True


@pytest.mark.parametrize(("scheme", "way"), [("http", "SIGTERM"), ("https", "SIGTERM"), ("http", "stop")])
def test_running_requests_finish_and_nothing_else_is_waited_for(tmp_path, scheme, way):
    home, film = make_home(tmp_path, "1h"), os.urandom(6 * MIB)
    with up(home, s3=f"{scheme}://127.0.0.1:0") as node:
        program = Program(home, node.s3, "--all-folders", *ALL)
        idle, upload, download = (connect(node.s3, home / "certificate.pem") for _ in range(3))
        for path, body in (("/films", b""), ("/films/one", film)):
            idle.request("PUT", path, body, program.sign("PUT", path))
            assert answer_of(idle).status == 200
        events = connect(node.http)
        events.request("GET", "/api/v1/events", None, {"authorization": f"Bearer {read_token(home)}"})
        stream = events.getresponse()
        begin_upload(program, upload)
        download.request("GET", "/films/one", None, program.sign("GET", "/films/one"))
        response = download.getresponse()

        with subprocess.Popen(command(home, "stop") if way == "stop" else ["kill", str(node.pid)]) as asking:
            until(lambda: not is_listening(node.s3))
            os.kill(node.pid, signal.SIGTERM)
            upload.send(b"ab")
            stored = answer_of(upload)
            assert (stored.status, stored.headers["connection"]) == (200, "close")
            assert response.read() == film
            until(lambda: not node.running)
        assert (asking.returncode, node.stop()) == (0, 0)
        assert idle.sock.recv(1) == b""
        for one in (idle, upload, download, stream, events):
            one.close()
    assert node.log.read_text().count("WARNING") == 0
    run_well(home, "info", "films/late")


@pytest.mark.parametrize(("timeout", "signals"), [("1s", [signal.SIGTERM]), ("1h", [signal.SIGINT] * 2)])
def test_the_timeout_or_a_second_interrupt_aborts_a_request_that_does_not_end(tmp_path, timeout, signals):
    with up(home := make_home(tmp_path, timeout)) as node:
        program = Program(home, node.s3, "--all-folders", *ALL)
        program.s3.create_bucket(Bucket="films")
        with closing(program.connect()) as upload:
            begin_upload(program, upload)
            for number in signals:
                os.kill(node.pid, number)
                until(lambda: not is_listening(node.s3))
            until(lambda: not node.running)
            with pytest.raises(ConnectionError):
                answer_of(upload)
        assert node.stop() == 0
    assert not {"Traceback", "immediately."} & set(node.log.read_text().split())
    assert run(home, "info", "films/late").code == 3


def test_readiness_fails_while_requests_are_still_accepted_and_other_hosts_are_told(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        program = Program(first.home, first.s3, "--all-folders", *ALL)
        program.s3.create_bucket(Bucket="films")
        os.kill(first.node.pid, signal.SIGTERM)
        until(lambda: not first.is_ready())
        stored = program.ask("PUT", "/films/late", b"ab")
        assert (stored.status, stored.headers["connection"]) == (200, "close")
        assert first.node.stop() == 0
        assert [one["state"] for one in run_well(second.home, "peers").last["nodes"][1:]] == ["gone"]
        assert ask(second.node.http, "/healthz").status == 200


def test_systemd_is_asked_to_wait_longer_than_the_requests_may_take(tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"\0capsa-test-{os.getpid()}")
        systemd.settimeout(60)
        environment = {"NOTIFY_SOCKET": f"@capsa-test-{os.getpid()}"}
        options = ("--listen", "none", "--http", "127.0.0.1:0")
        with NodeProcess.started(make_home(tmp_path, "10min"), *options, environment=environment) as node:
            assert systemd.recv(100) == b"READY=1"
            assert ask(node.http, "/healthz").status == 200
        name, _, microseconds = systemd.recv(100).partition(b"=")
    assert name == b"EXTEND_TIMEOUT_USEC" and int(microseconds) > 605e6
