"""Former module names, and the child processes that a node of an earlier release starts between upgrade and restart."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from importlib.util import find_spec

import msgspec
import pytest

from capsa.api.health.alerts import Destinations
from capsa.core.backup.history import Run
from capsa.core.schedule import RunOrder
from tests.releases.capsas import released

STARTED_BY_NAME = (
    "capsa.__main__",
    "capsa.api.cluster.reaper",
    "capsa.api.health.alarms",
    "capsa.api.health.self_test.child",
    "capsa.api.keeping.rounds",
    "capsa.api.schedule.run",
    "capsa.api.schedule.watcher",
    "capsa.api.thumbnails.decoder",
    "capsa.platform.windows.desktop",
    "capsa.platform.windows.supervisor",
)
"""The modules that earlier versions start with `python -m`. Names are only ever added here."""
PRINT_SCHEMA = """
import importlib, msgspec, sys
print(msgspec.json.encode(msgspec.json.schema(getattr(importlib.import_module(sys.argv[1]), sys.argv[2]))).decode())
"""


@pytest.mark.parametrize("module", STARTED_BY_NAME)
def test_a_module_that_is_started_by_name_is_still_a_program(module):
    spec = find_spec(module)
    assert spec, "leave a module in capsa/compat that forwards to its new place"
    assert 'if __name__ == "__main__":' in spec.loader.get_source(module)


@pytest.mark.parametrize(
    ("former", "current"),
    [("capsa.faces.fsspec.filesystem", "capsa.frontends.fsspec.filesystem"), ("capsa.seams", "capsa.runtime")],
)
def test_a_former_module_has_the_same_objects(former, current):
    old, new = import_module(former), import_module(current)
    assert old.__all__ and all(getattr(old, name) is getattr(new, name) for name in old.__all__)


@pytest.mark.full
def test_python_runs_a_former_module(tmp_path):
    command = [sys.executable, "-P", "-m", "capsa.api.keeping.rounds"]
    settings = {"folder": str(tmp_path / "missing"), "key": "photos"}
    order = {"home": str(tmp_path), "rule": settings, "history": {}, "quiet_s": 0}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as child:
        child.stdin.write(msgspec.json.encode(order) + b"\n")  # the child exits as soon as stdin is closed
        assert "missing" in msgspec.json.decode(child.stdout.read(), type=Run).problem


def fields_of(schema, part=None, prefix=""):
    """Yield the dotted name of each field in a JSON schema, and whether it is required."""
    part = schema if part is None else part
    part = schema["$defs"][part["$ref"].rpartition("/")[2]] if "$ref" in part else part
    for choice in part.get("anyOf", ()):
        yield from fields_of(schema, choice, prefix)
    for name, field in part.get("properties", {}).items():
        yield prefix + name, name in part["required"]
        yield from fields_of(schema, field, f"{prefix}{name}.")


@pytest.mark.full
@pytest.mark.parametrize(
    ("release", "module", "name", "current"),
    [
        ("0.2.0", "capsa.api.keeping.rounds", "RoundOrder", RunOrder),
        ("0.3.0", "capsa.api.schedule.run", "RunOrder", RunOrder),
        ("0.4.0", "capsa.api.schedule.run", "RunOrder", RunOrder),
        ("0.4.0", "capsa.api.schedule.run", "Run", Run),
        ("0.4.0", "capsa.api.health.alarms", "Destinations", Destinations),
        ("0.5.0", "capsa.core.schedule", "RunOrder", RunOrder),
        ("0.5.0", "capsa.core.backup.history", "Run", Run),
        ("0.5.0", "capsa.api.health.alerts", "Destinations", Destinations),
        ("0.6.0", "capsa.core.schedule", "RunOrder", RunOrder),
        ("0.6.0", "capsa.core.backup.history", "Run", Run),
        ("0.6.0", "capsa.api.health.alerts", "Destinations", Destinations),
    ],
)
def test_a_child_process_has_the_fields_that_a_released_node_exchanges_with_it(release, module, name, current):
    command = [sys.executable, "-c", PRINT_SCHEMA, module, name]
    printed = subprocess.check_output(command, env=released(release).environment)
    old, new = dict(fields_of(msgspec.json.decode(printed))), dict(fields_of(msgspec.json.schema(current)))
    assert old and old.keys() <= new.keys(), "a renamed field would silently get its default"
    assert not [one for one in new.keys() - old.keys() if new[one] and one.rpartition(".")[0] in ("", *old)]
