"""The lock file agrees with pyproject.toml on every system, and every build installs the versions that it names."""

from __future__ import annotations

import os
import re
import runpy
import shutil
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tools.lock_check import find_differences, locked_versions, read_pins
from tools.locked_pip import LOCK

ROOT = LOCK.parent
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
SYSTEMS = {
    "Linux": {"sys_platform": "linux", "os_name": "posix", "platform_machine": "x86_64"},
    "Darwin": {"sys_platform": "darwin", "os_name": "posix", "platform_machine": "arm64"},
    "Windows": {"sys_platform": "win32", "os_name": "nt", "platform_machine": "AMD64"},
}


def declared_requirements():
    groups = [
        PYPROJECT["build-system"]["requires"],
        PYPROJECT["project"]["dependencies"],
        *PYPROJECT["project"]["optional-dependencies"].values(),
        *PYPROJECT["dependency-groups"].values(),
    ]
    requirements = [Requirement(line) for group in groups for line in group]
    return [requirement for requirement in requirements if requirement.name != "capsa"]


def metadata_of(name, version):
    return f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"


@pytest.fixture
def publish(tmp_path, monkeypatch):
    """Return a function that adds a wheel to a folder, which is the only place where pip finds packages."""
    folder = tmp_path / "wheels"
    folder.mkdir()
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", folder.as_uri())

    def add_wheel(name, version, code=""):
        path = folder / f"{name}-{version}-py3-none-any.whl"
        info = f"{name}-{version}.dist-info"
        with zipfile.ZipFile(path, "w") as wheel:
            wheel.writestr(f"{name}.py", code)
            wheel.writestr(f"{info}/METADATA", metadata_of(name, version))
            wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            wheel.writestr(f"{info}/RECORD", "")
        return path

    return add_wheel


@pytest.mark.parametrize("python", ["3.14.0", "3.15.0"])
@pytest.mark.parametrize("system", SYSTEMS)
def test_the_lock_satisfies_every_requirement_of_pyproject(system, python):
    """If this fails, run `make lock FLAGS=--no-upgrade`."""
    markers = {
        **SYSTEMS[system],
        "platform_system": system,
        "python_full_version": python,
        "python_version": python.rpartition(".")[0],
    }
    locked = locked_versions(markers)
    for requirement in declared_requirements():
        if requirement.marker is None or requirement.marker.evaluate(markers):
            version = locked.get(canonicalize_name(requirement.name))
            assert version is not None, f"{requirement} is not locked"
            assert version in requirement.specifier, f"{requirement} is locked at {version}"


def test_every_entry_is_one_exact_version_without_extras():
    """pip rejects a constraint with extras (https://github.com/pypa/pip/issues/11599)."""
    for pin in read_pins():
        assert re.fullmatch(r"==[\w.]+", str(pin.specifier))
        assert not pin.extras


def test_the_lock_names_no_index_and_no_path_even_in_comments():
    """The address of an index can contain a password (https://github.com/jazzband/pip-tools/issues/1137)."""
    lines = LOCK.read_text("utf-8").splitlines()
    assert [line for line in lines if re.search(r"[/\\@]|--", line)] == []


def test_no_build_runs_pip_without_the_lock():
    patterns = ("Makefile", ".ci/*", ".github/workflows/*", "packages/*/*.sh", "packages/container/Containerfile")
    recipes = [path for pattern in patterns for path in ROOT.glob(pattern)]
    unlocked = re.compile(r"\bpip3? (-\S+ )*(install|wheel|download)\b")
    assert [path.name for path in recipes if unlocked.search(path.read_text("utf-8"))] == []


def test_two_entries_that_apply_to_the_same_system_are_rejected(tmp_path):
    """uv has written such entries (https://github.com/astral-sh/uv/issues/6836)."""
    lock = tmp_path / "constraints.txt"
    lock.write_text("zipp==1 ; python_version < '3.12'\nzipp==2 ; python_version < '3.14'\n")
    with pytest.raises(ValueError, match="two versions of zipp"):
        locked_versions({"python_version": "3.11"}, lock)


@pytest.mark.parametrize(
    ("name", "version", "differences"),
    [
        ("Backports.Zstd", "1.0.0", []),
        ("pip", "23.0", []),
        ("backports.zstd", "2.0", ["backports-zstd 2.0 is installed, but 1.0 is locked."]),
        ("six", "1.0", ["six 1.0 is installed, but is not locked for this system."]),
        ("colorama", "1.0", ["colorama 1.0 is installed, but is not locked for this system."]),
    ],
)
def test_an_installed_package_is_reported_unless_it_has_its_locked_version(tmp_path, name, version, differences):
    lock = tmp_path / "constraints.txt"
    lock.write_text("backports-zstd==1.0\n    # via capsa\ncolorama==1.0 ; sys_platform == 'win32'\n")
    info = tmp_path / f"{name}-{version}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(metadata_of(name, version))
    assert find_differences([tmp_path], locked_versions(SYSTEMS["Linux"], lock)) == differences


def test_a_folder_without_packages_does_not_pass_the_check(tmp_path):
    assert find_differences([tmp_path], {}) == ["No installed package was found."]


@pytest.mark.full
@pytest.mark.parametrize("stamp", [".venv/.installed", ".venv/.installed-dev", ".venv/.installed-docs"])
def test_make_installs_again_after_the_lock_has_changed(tmp_path, stamp):
    shutil.copy(ROOT / "Makefile", tmp_path)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    for name in ("pyproject.toml", "constraints.txt", ".venv/bin/python", stamp):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (1000, 1000))

    def planned_commands():
        return subprocess.check_output(["make", "--dry-run", stamp], cwd=tmp_path, text=True)

    assert "locked_pip.py install" not in planned_commands()
    (tmp_path / "constraints.txt").touch()
    assert "locked_pip.py install" in planned_commands()


@pytest.mark.full
def test_a_library_and_the_build_backend_get_their_locked_versions_although_newer_ones_exist(tmp_path, publish):
    """`pip --constraint` does not apply to the build backend (https://github.com/pypa/pip/issues/13300)."""
    for version in ("1.0", "2.0"):
        publish("library", version)
        # Each backend builds a wheel that has the backend's own version.
        built = publish("project", version)
        code = (
            "import shutil\n"
            "def build_wheel(folder, config_settings=None, metadata_directory=None):\n"
            f"    shutil.copy({str(built)!r}, folder)\n"
            f"    return {built.name!r}\n"
        )
        publish("backend", version, code)
    clone = tmp_path / "clone with spaces"
    (clone / "tools").mkdir(parents=True)
    script = shutil.copy(ROOT / "tools/locked_pip.py", clone / "tools")
    (clone / "constraints.txt").write_text("backend==1.0\nlibrary==1.0\n")
    (clone / "pyproject.toml").write_text('[build-system]\nrequires = ["backend"]\nbuild-backend = "backend"\n')

    target = tmp_path / "target"
    subprocess.run([sys.executable, script, "install", "--target", target, clone, "library"], check=True)
    assert installed_in(target) == ["library-1.0", "project-1.0"]


@pytest.fixture
def install_for_windows(monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))  # the script extends it
    return runpy.run_path(str(ROOT / "packages/windows/assemble.py"))["install_for_windows"]


@pytest.mark.full
def test_the_windows_installer_gets_a_version_that_is_not_locked_for_linux(tmp_path, publish, install_for_windows):
    """pip evaluates markers for its own system, despite `--platform` (https://github.com/pypa/pip/issues/6117)."""
    version = locked_versions(SYSTEMS["Windows"])["watchfiles"]
    publish("watchfiles", version)
    publish("watchfiles", "999")
    install_for_windows(tmp_path / "target", "watchfiles")
    assert installed_in(tmp_path / "target") == [f"watchfiles-{version}"]


@pytest.mark.full
def test_the_windows_installer_is_not_built_with_a_package_that_the_lock_lacks(tmp_path, publish, install_for_windows):
    publish("library", "1.0")
    with pytest.raises(SystemExit, match="is not locked"):
        install_for_windows(tmp_path / "target", "library")


def installed_in(folder: Path):
    return sorted(info.stem for info in folder.glob("*.dist-info"))
