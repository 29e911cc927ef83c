"""A program that reads the support bundles of a release finds the same JSON fields in today's."""

from __future__ import annotations

import json
import zipfile

import pytest

from tests.releases.capsas import TODAY, released
from tests.variants import few

pytestmark = pytest.mark.steady


def fields_of(value, path):
    """Yield the path of each field in a JSON value. The items of a list share one path."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield f"{path}/{name}"
            yield from fields_of(inner, f"{path}/{name}")
    elif isinstance(value, list):
        for item in value:
            yield from fields_of(item, path)


def fields_of_bundle(capsa, home, bundle):
    capsa.ask(home, "support-bundle", "-o", bundle)
    with zipfile.ZipFile(bundle) as archive:
        documents = {name: json.loads(archive.read(name)) for name in archive.namelist() if name.endswith(".json")}
    # These two list the files and the packages that happen to be there.
    del documents["sizes.json"], documents["versions.json"]
    return {field for name, document in documents.items() for field in fields_of(document, name)}


@pytest.mark.parametrize("release", few(["0.4.0", "0.5.0", "0.6.0"]))
def test_the_bundle_of_a_new_data_directory_has_all_fields_that_it_had_in_a_release(tmp_path, release):
    old = released(release)
    home = tmp_path / "home"
    old.ask(home, "init", "--no-passphrase", "--name", "Ann")

    earlier = fields_of_bundle(old, home, tmp_path / "earlier.zip")
    today = fields_of_bundle(TODAY, home, tmp_path / "today.zip")

    assert "status.json/status/keepers" in earlier
    assert earlier - today == set()
