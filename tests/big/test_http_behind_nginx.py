"""The API behind a web site, which nginx serves with TLS as the manual says."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import capsa
from capsa.api.web.endpoint import read_token
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.net.certificates import make_certificate

MANUAL = Path(__file__).parents[2] / "docs" / "reference" / "http.md"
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
        listen 127.0.0.1:8443 ssl;
        ssl_certificate {certificate};
        ssl_certificate_key {certificate};
        {location}
    }}
}}
"""


@pytest.mark.big
@pytest.mark.usefixtures("own_loopback")
def test_a_site_passes_on_what_browsers_and_programs_ask(room: Path) -> None:
    text = MANUAL.read_text("utf-8")
    [location] = re.findall(r"```nginx\n(.*?)```", text, re.DOTALL)
    [with_port] = re.findall(r"`(\$host:8443)`", text)
    location = location.replace("$host;", f"{with_port};")
    [setting] = re.findall(r"```toml\n(.*?)```", text, re.DOTALL)
    home, certificate = room / "ann", make_certificate(room)
    capsa.create_home(home, name="Ann", copies=0)
    (home / "capsa.toml").write_text(setting)
    (room / "nginx.conf").write_text(SITE.format(certificate=certificate.certificate, location=location))
    program = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    assert program, "install nginx-light"

    def ask(*options: str, site: str = "files.example.net") -> str:
        there = [
            "--resolve",
            f"{site}:8443:127.0.0.1",
            "--header",
            f"Origin: https://{site}:8443",
            "--insecure",
            "--silent",
        ]
        token = f"Authorization: Bearer {read_token(home)}"
        files = f"https://{site}:8443/api/v1/files/notes"
        return subprocess.run(
            ["curl", *there, "--header", token, *options, files], stdout=subprocess.PIPE, text=True, check=True
        ).stdout

    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:4748"):
        site = subprocess.Popen([program, "-p", str(room), "-c", "nginx.conf"])
        try:
            waiting = ("--retry", "60", "--retry-connrefused", "--retry-delay", "1")
            assert json.loads(ask(*waiting, "--upload-file", str(MANUAL)))["size"] == len(text.encode())
            assert ask() == text
            assert json.loads(ask(site="other.example.net"))["status"] == 421
        finally:
            site.terminate()
            site.wait()
