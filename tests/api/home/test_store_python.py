"""Data directories under Python from the Microsoft Store. A link stands in for the redirection of AppData."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from capsa.api.home.folder import DataDirectory, default_home
from capsa.errors import HomeError
from capsa.platform.machine import app_data
from tests.api.home.samples import NEW
from tests.frontends.cli.inprocess import run, run_well

STORE = r"C:\Program Files\WindowsApps\PythonSoftwareFoundation.Python.3.13_3.13.5.0_x64__qbz5n2kfra8p0"
OTHER = r"C:\Python313"


@pytest.fixture
def python(tmp_path, monkeypatch):
    (package := tmp_path / "AppData/Local/Packages/Python/LocalCache/Local").mkdir(parents=True)
    (tmp_path / "local").symlink_to(package)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(app_data, "usual_data_folder", lambda name: tmp_path / "local" / name)
    monkeypatch.setattr(app_data, "sys", SimpleNamespace(platform="win32", base_prefix=STORE))
    return app_data.sys


@pytest.mark.parametrize(
    ("prefix", "existing", "expected"),
    [
        (STORE, [], ".capsa"),
        (STORE, ["local/capsa"], "local/capsa"),
        (OTHER, [], "local/capsa"),
        (OTHER, [".capsa"], ".capsa"),
        (OTHER, [".capsa", "local/capsa"], "local/capsa"),
    ],
)
def test_the_default_avoids_the_redirection_and_keeps_what_exists(tmp_path, python, prefix, existing, expected):
    python.base_prefix = prefix
    for name in existing:
        (tmp_path / name / "keys").mkdir(parents=True)
    assert default_home() == tmp_path / expected


def test_a_new_data_directory_that_is_redirected_is_refused_unless_it_is_temporary(tmp_path, python, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "local/Temp"))
    with pytest.raises(HomeError, match="reset or uninstalled"):
        DataDirectory.create(tmp_path / "local/mine", NEW)
    assert not (tmp_path / "local/mine").exists()
    DataDirectory.create(tmp_path / "local/Temp/demo", NEW)


@pytest.mark.gate
def test_an_existing_data_directory_that_is_redirected_works_and_the_doctor_warns(tmp_path, python):
    run_well(tmp_path / "made", "init", "--name", "Ann", "--copies", "0")
    home = (tmp_path / "made").rename(tmp_path / "local/capsa")
    run_well(home, "put", "-", "--as", "note", stdin=b"text")
    assert "LocalCache/Local/capsa, and deletes it" in str(run(home, "doctor").documents)
