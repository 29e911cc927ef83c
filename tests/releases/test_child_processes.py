"""The child processes that a node of the previous release starts between upgrade and restart."""

from __future__ import annotations

import subprocess
import sys
from importlib.util import find_spec

import msgspec
import pytest

from capsa.api.health.alerts import Destinations
from capsa.core.backup.history import Run
from capsa.core.schedule import RunOrder
from tests.releases.capsas import PREVIOUS, released

STARTED_BY_NAME = (
    "capsa.__main__",
    "capsa.api.cluster.reaper",
    "capsa.api.health.alarms",
    "capsa.api.health.self_test.child",
    "capsa.api.schedule.run",
    "capsa.api.schedule.watcher",
    "capsa.api.thumbnails.decoder",
    "capsa.platform.windows.desktop",
    "capsa.platform.windows.supervisor",
)
"""The modules that the previous release starts with `python -m`."""
PRINT_SCHEMA = """
import importlib, msgspec, sys
print(msgspec.json.encode(msgspec.json.schema(getattr(importlib.import_module(sys.argv[1]), sys.argv[2]))).decode())
"""


@pytest.mark.parametrize("module", STARTED_BY_NAME)
def test_a_module_that_is_started_by_name_is_still_a_program(module):
    spec = find_spec(module)
    assert spec, "a node that still runs the previous release starts the module by this name"
    assert 'if __name__ == "__main__":' in spec.loader.get_source(module)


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
    ("module", "name", "current"),
    [
        ("capsa.core.schedule", "RunOrder", RunOrder),
        ("capsa.core.backup.history", "Run", Run),
        ("capsa.api.health.alerts", "Destinations", Destinations),
    ],
)
def test_a_child_process_has_the_fields_that_a_released_node_exchanges_with_it(module, name, current):
    command = [sys.executable, "-c", PRINT_SCHEMA, module, name]
    printed = subprocess.check_output(command, env=released(PREVIOUS).environment)
    old, new = dict(fields_of(msgspec.json.decode(printed))), dict(fields_of(msgspec.json.schema(current)))
    assert old and old.keys() <= new.keys(), "a renamed field would silently get its default"
    assert not [one for one in new.keys() - old.keys() if new[one] and one.rpartition(".")[0] in ("", *old)]
