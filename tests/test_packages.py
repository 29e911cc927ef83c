"""The scripts and recipes in `packages`, as far as they can be tried without building anything."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tomllib
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import pairwise
from pathlib import Path

import pytest

from capsa import __version__
from capsa.installation import DEBIAN_PROGRAM
from tests.releases.capsas import COMMITS

ROOT = Path(__file__).parents[1]
PACKAGES = ROOT / "packages"


@pytest.mark.full
def test_the_debian_version_comes_after_all_releases_and_before_its_own() -> None:
    def debian(version):
        return subprocess.check_output(["sh", PACKAGES / "debian/version.sh", version], text=True).strip()

    for versions in (["0.2.0", "0.3.0.dev0", "0.3.0rc1", "0.3.0"], [max(COMMITS), __version__]):
        for earlier, later in pairwise(map(debian, versions)):
            subprocess.run(["dpkg", "--compare-versions", earlier, "lt", later], check=True)


@pytest.mark.full
@pytest.mark.parametrize("upgraded", [False, True])
def test_removing_the_package_ends_what_runs_its_program(tmp_path, upgraded):
    """Also a node that was started before an upgrade replaced the program's file."""
    program = Path(shutil.copy("/bin/sleep", tmp_path / "sleep"))
    script = (PACKAGES / "debian/prerm").read_text().replace(DEBIAN_PROGRAM, str(program))
    assert "/capsa/capsa" not in script
    with subprocess.Popen([program, "600"]) as node:
        try:
            if upgraded:
                Path(shutil.copy("/bin/sleep", tmp_path / "new")).replace(program)
            subprocess.run(["sh", "-c", script, "prerm", "remove"], check=True)
            assert node.wait(60) == -signal.SIGTERM
        finally:
            node.kill()


@pytest.mark.full
def test_an_upgrade_waits_for_no_node(tmp_path):
    tools = {
        "systemctl": f'echo "$*" >> "{tmp_path}/calls"',
        "loginctl": "echo '1000 ann no'",
        "runuser": 'shift 3; "$@"',
    }
    for name, does in tools.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{does}\n")
        (tmp_path / name).chmod(0o755)
    script = (PACKAGES / "debian/postinst").read_text().replace("/run/systemd/system", str(tmp_path))
    environment = {"PATH": f"{tmp_path}:{os.defpath}"}
    subprocess.run(["sh", "-c", script, "postinst", "configure", "0.2.0"], env=environment, check=True)
    assert (tmp_path / "calls").read_text().splitlines() == [
        "--no-block try-restart capsa*.service",
        "--user --no-block try-restart capsa*.service",
    ]


def test_the_program_is_built_with_all_extras_and_the_modules_that_no_import_shows():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    [wanted] = re.findall(r"^capsa\[(.*)\]$", "\n".join(project["optional-dependencies"]["dev"]), re.MULTILINE)
    [built] = re.findall(r"'\.\[(.*)\]'", (PACKAGES / "program/build.sh").read_text())
    assert set(built.split(",")) >= set(wanted.split(",")) - {"fsspec", "heic", "test"}
    assert "heic" not in built.split(","), "its wheels are under the GPL"

    source = "".join(path.read_text("utf-8") for path in (ROOT / "src").rglob("*.py"))
    named = re.findall(r'import_module\(f?"(?!capsa)([\w.]+)', source)
    spec = (PACKAGES / "program/capsa.spec").read_text()
    assert named and not [module for module in named if f'"{module}' not in spec]


@pytest.mark.full
def test_the_health_check_of_the_container_uses_no_proxy():
    asked = []

    class Node(BaseHTTPRequestHandler):
        def do_GET(self):
            asked.append(self.path)  # a proxy would be asked for the whole URL
            self.send_response_only(200)
            self.end_headers()

    recipe = (PACKAGES / "container/Containerfile").read_text().replace("\\\n", "")
    _, *words = json.loads(re.search(r"^HEALTHCHECK .* CMD (.*)$", recipe, re.MULTILINE)[1])
    with HTTPServer(("127.0.0.1", 0), Node) as server:
        server.timeout = 60
        place = f"127.0.0.1:{server.server_port}"
        words = [word.replace("127.0.0.1:4748", place) for word in words]
        assert place in words[-1]
        with subprocess.Popen([sys.executable, *words], env={"HTTP_PROXY": f"http://{place}"}) as check:
            server.handle_request()
    assert (check.returncode, asked) == (0, ["/healthz"])


def test_the_image_has_the_s3_server_and_exposes_its_port():
    recipe = (PACKAGES / "container/Containerfile").read_text()
    assert "s3" in re.search(r"^ARG EXTRAS=(.*)$", recipe, re.MULTILINE)[1].split(",")
    assert "4750" in re.search(r"^EXPOSE (.*)$", recipe, re.MULTILINE)[1].split()
