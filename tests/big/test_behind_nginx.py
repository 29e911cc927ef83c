"""A node behind a web site, which nginx serves with TLS; the other node is reached by TCP."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.big.network import wait_for
from tests.homes import stop_all
from tests.net.certificates import make_certificate
from tests.walks.pages import example

pytestmark = pytest.mark.big
SIZE = 32 * 1024 * 1024
SITE = """\
daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    server {{
        listen 127.0.0.1:8443 ssl http2;
        ssl_certificate {certificate};
        ssl_certificate_key {certificate};
        {location}
    }}
}}
"""
PLAIN_HTTP = "location = /capsa {{ proxy_pass http://127.0.0.1:8080; {} }}"
SITES = {
    "ws": example("nginx for WebSockets"),
    "grpc": example("nginx for gRPC"),
    "http": PLAIN_HTTP.format(""),
    "http, nothing kept back": PLAIN_HTTP.format(
        "proxy_http_version 1.1; proxy_buffering off; proxy_request_buffering off;"
    ),
    "http, everything kept back": PLAIN_HTTP.format("proxy_ignore_headers X-Accel-Buffering;"),
}
"""The site's `location` block for the node, by the scheme there."""


@contextmanager
def web_site(folder: Path, certificate: str, location: str) -> Iterator[None]:
    """An nginx of our own, in the foreground, with all its files in a folder."""
    folder.mkdir()
    (folder / "nginx.conf").write_text(SITE.format(certificate=certificate, location=location))
    program = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    assert program, "install nginx-light"
    site = subprocess.Popen([program, "-p", str(folder), "-c", "nginx.conf"])
    try:
        yield
    finally:
        site.terminate()
        site.wait()


@pytest.mark.usefixtures("own_loopback")
@pytest.mark.parametrize("setup", SITES)
def test_files_come_back_through_a_web_site(room: Path, setup: str) -> None:
    scheme = setup.partition(",")[0]
    path = "" if scheme == "grpc" else "/capsa"
    tls = make_certificate(room)
    ann, ben = room / "ann", room / "ben"
    nodes = []
    with web_site(room / "site", tls.certificate, SITES[setup]):
        try:
            run_well(ann, "init", "--name", "ann", "--copies", "1", "--no-passphrase")
            behind = (
                "--listen",
                f"{scheme}://127.0.0.1:8080{path}",
                "--advertise",
                f"{scheme}s://127.0.0.1:8443{path}",
            )
            if scheme == "ws":
                in_the_guide = example("a node behind nginx").replace("www.example.net", "127.0.0.1:8443")
                assert in_the_guide.split() == ["capsa", "up", *behind]
            nodes.append(NodeProcess.started(ann, *behind))
            invite = run_well(ann, "invite").last["invite"]
            run_well(ben, "join", "--name", "ben", "--no-passphrase", stdin=invite.encode())
            (ben / "capsa.toml").write_text(f'tls_authorities = "{tls.authorities}"\n')
            nodes.append(NodeProcess.started(ben, "--listen", "tcp://127.0.0.1:0"))
            for home in (ann, ben):
                wait_for(home, "peers", lambda told: [line["state"] for line in told["nodes"]] == ["alive"] * 2)
            for here, there in ((ann, ben), (ben, ann)):
                film, cap, back = room / f"{here.name}.film", room / f"{here.name}.cap", room / f"{here.name}.back"
                film.write_bytes(os.urandom(SIZE))
                stored = run_well(here, "put", str(film)).last
                assert stored["copies"]["durable"] == 2
                cap.write_text(stored["cap"])
                run_well(there, "get", "--cap-file", str(cap), "-o", str(back))
                assert back.read_bytes() == film.read_bytes()
        finally:
            stop_all(nodes)
