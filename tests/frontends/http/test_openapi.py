"""The API's description of itself: valid, and complete except for the private requests of the web UI."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from starlette.routing import Route

import capsa
from capsa.api.runtime import SystemEntropy
from capsa.frontends.http.app import make_app
from capsa.frontends.http.upload_sessions import Uploads
from tests.frontends.http.conftest import Site


@pytest.mark.steady
def test_every_public_route_is_described_and_nothing_else(site: Site, tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "home", name="Ann", copies=0)
    client = capsa.AsyncClient(tmp_path / "home")
    app = make_app(tmp_path / "home", client, Uploads(client, SystemEntropy())).app
    routes = {
        (re.sub(r":\w+", "", route.path), method)
        for route in app.routes
        if isinstance(route, Route) and route.path not in {"/", "/{name}"}  # the page's own files
        for method in (route.methods or set()) - {"OPTIONS"}
    }
    told = site.ask("GET", "/api/v1/openapi.json").json
    described = {(path, method.upper()) for path, methods in told["paths"].items() for method in methods}
    heads = {(path, "HEAD") for path, method in described if method == "GET"}  # HTTP has them wherever there is a GET
    assert {(path, method) for path, method in routes if not path.startswith("/api/v1/local/")} == described | heads
    names = [one["operationId"] for methods in told["paths"].values() for one in methods.values()]
    assert len(set(names)) == len(names)


@pytest.mark.steady
def test_the_requests_of_the_web_ui_work_but_are_not_described(site: Site) -> None:
    assert site.local("GET", "/local/backups").status == 200
    description = site.ask("GET", "/api/v1/openapi.json").json
    assert "/api/v1/local" not in str(description)
    assert "RemedyOutcome" not in description["components"]["schemas"]


@pytest.mark.big
def test_answers_are_as_described_whatever_is_asked(site: Site, tmp_path: Path) -> None:
    endless = "/api/v1/(events|traffic)"
    changes_this_computer = "/api/v1/service"
    options = {
        "header": f"Authorization: Bearer {site.token}",
        "phases": "coverage,fuzzing",
        "exclude-checks": "positive_data_acceptance",  # JSON Schema does not say what a key or a duration is
        "exclude-path-regex": f"{endless}|{changes_this_computer}",
        "max-examples": "5",
        "seed": "1",
        "workers": "2",
    }
    command = [str(Path(sys.executable).with_name("schemathesis")), "run", f"{site.url}/api/v1/openapi.json"]
    ran = subprocess.run(
        [*command, *(f"--{name}={value}" for name, value in options.items())],
        cwd=tmp_path,  # it keeps notes where it runs
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout
