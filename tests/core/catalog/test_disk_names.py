from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.gets.order import RestoreOptions
from capsa.core.catalog.disk_names import exact_names, full_path
from capsa.core.catalog.notes import describe
from capsa.core.files.attributes import with_name
from capsa.core.files.long_paths import shorten
from capsa.core.files.restore_paths import Selection
from capsa.errors import RefusedError
from tests.core.catalog.samples import version
from tests.core.files.sample_attributes import PLAIN, VECTORS

ANCHOR = "top/" + "/".join(["d" * 238] * 4)
REST = "e/" + "f" * 100


def named(path, name):
    return describe(version(path), with_name(PLAIN.encode(), name))


def test_names_and_long_paths_are_written_as_ever():
    assert with_name(PLAIN.encode(), "e\u0301".encode()).hex() == VECTORS["named"]
    assert shorten(f"{ANCHOR}/{REST}") == f"{ANCHOR}/{VECTORS['shortened']}"
    assert shorten("k" * 1024) == "k" * 1024
    assert full_path(named(shorten(f"{ANCHOR}/{REST}"), REST.encode())) == f"{ANCHOR}/{REST}"


@pytest.mark.parametrize("name", ["e\u0301".encode(), b"..", b"../renamed", b"renamed\0"])
def test_a_name_counts_only_under_its_own_path(name):
    assert exact_names(named("top/renamed", name)) == [b"renamed"]


@pytest.mark.parametrize("rest", [b"../../../../../../x", b"/etc/x", b"a//b", b"a/."])
def test_a_forged_long_path_does_not_lead_out(rest):
    with pytest.raises(RefusedError):
        RestoreOptions(Selection("top"), Path(), False, id).place(named(shorten(f"{ANCHOR}/{REST}"), rest))
