"""Assemble the folders for Windows in the build folder. `build.sh` runs this with a Python for Linux.

- `program` is what the installer installs: Python, capsa and its libraries.
- `tester` (with `--tester`) is the same program, which can also import pytest.
"""

from __future__ import annotations

import compileall
import io
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
import zipfile
from argparse import ArgumentParser
from collections.abc import Iterable
from pathlib import Path
from py_compile import PycInvalidationMode
from typing import Final

from packaging.requirements import Requirement

sys.path.append(str(Path(__file__).parents[2]))  # with `python -I`, the clone is not on the path

from tools import locked_pip
from tools.lock_check import locked_versions, require_locked

HERE: Final = Path(__file__).parent
ROOT: Final = HERE.parents[1]
PROJECT: Final = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
EXTRAS: Final = ("cloud", "dav", "grpc", "iroh", "keychain", "lan", "s3", "ws")
"""All but `fuse` (Windows has no mount), `fsspec` (for other Python programs) and `heic` (under the GPL)."""

_WINDOWS: Final = {"sys_platform": "win32", "os_name": "nt", "platform_system": "Windows", "platform_machine": "AMD64"}
_LOCKED: Final = locked_versions(_WINDOWS)
_PATH_FILE: Final = f"python{sys.version_info.major}{sys.version_info.minor}._pth"
"""With this file, Python searches only the folders that it lists, and ignores PYTHONPATH and other installations."""
_CONDA_FILES: Final = (
    *("python*.exe", "python*.dll", "vcruntime140.dll", "vcruntime140_1.dll", "msvcp140.dll"),
    *("Library/bin/lib*.dll", "Library/bin/ffi*.dll", "Library/bin/sqlite3.dll"),
    *("Library/bin/zlib.dll", "Library/bin/zstd.dll"),
)
"""What is placed beside python.exe. The Universal C Runtime is part of Windows 10."""
_UNUSED_MODULES: Final = shutil.ignore_patterns(
    *("__pycache__", "site-packages", "ensurepip", "idlelib", "pydoc_data", "test", "tkinter", "turtle*", "venv"),
    *("_ctypes_test.pyd", "_test*.pyd", "_tkinter.pyd", "xxlimited*.pyd", "*.ico"),
    "_wmi.pyd",  # it fails under Wine, and the module `platform` works without it
)
_UNUSED_OF_WHEELS: Final = (
    *("bin", "examples", "share", "*.pdb", "apsw/tests", "apsw/sqlite_extra_binaries"),
    *("numpy/tests", "numpy/*/tests", "numpy-*.whl"),
    "*.dist-info/direct_url.json",  # it names a folder of the computer that builds
)
_LAUNCHED: Final = "import sys\nfrom capsa.__main__ import main\nsys.exit(main())\n"


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("--tester", action="store_true")
    options = parser.parse_args()
    if options.tester:
        assemble_tester(options.build / "program", options.build / "tester")
    else:
        assemble_program(options.build / "python", options.build / "program")


def assemble_program(conda: Path, program: Path) -> None:
    """Fill the folder `program` from a conda environment for Windows, from wheels, and from this clone."""
    shutil.rmtree(program, ignore_errors=True)
    copy_python(conda, program)
    packages = program / "Lib" / "site-packages"
    with tempfile.TemporaryDirectory() as folder:
        run_python(locked_pip.__file__, "wheel", "--quiet", "--no-deps", "--wheel-dir", folder, str(ROOT))
        [capsa] = Path(folder).iterdir()
        install_for_windows(packages, str(capsa), *resolve([*PROJECT["dependencies"], *requirements_of(*EXTRAS)]))
    for path in [path for pattern in _UNUSED_OF_WHEELS for path in packages.glob(pattern)]:
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    [metadata] = packages.glob("capsa-*.dist-info")
    (metadata / "INSTALLER").write_text("windows\n")  # see capsa.installation

    write_launcher(program)
    for file in (HERE / "setup_steps.py", HERE / "capsa.ico"):
        shutil.copy(file, program)
    shutil.copy(ROOT / "LICENSE", program / "licences" / "capsa.txt")
    shutil.copy(HERE / "licences.txt", program / "licences" / "README.txt")
    compile_modules(program / "Lib", program)


def assemble_tester(program: Path, tester: Path) -> None:
    """Copy the program by hard links, and add the libraries that tests need."""
    shutil.rmtree(tester, ignore_errors=True)
    shutil.copytree(program, tester, copy_function=os.link, ignore=shutil.ignore_patterns(_PATH_FILE))
    (tester / _PATH_FILE).write_text((program / _PATH_FILE).read_text() + "tools\n")
    install_for_windows(tester / "tools", *resolve(requirements_of("test", "fsspec")))
    compile_modules(tester / "tools", tester)


def copy_python(conda: Path, program: Path) -> None:
    """Copy the interpreter, its standard library, and the licences of the conda packages that they come from."""
    for name in ("DLLs", "Lib"):
        shutil.copytree(conda / name, program / name, ignore=_UNUSED_MODULES)
    copied = [file for pattern in _CONDA_FILES for file in conda.glob(pattern)]
    for file in copied:
        shutil.copy(file, program)
    (program / _PATH_FILE).write_text("DLLs\nLib\nLib\\site-packages\n")
    for record in (conda / "conda-meta").glob("*.json"):
        package = json.loads(record.read_bytes())
        if any(conda / file in copied for file in package["files"]):
            licences = Path(package["extracted_package_dir"], "info", "licenses")
            if package["license"] != "blessing":  # SQLite is in the public domain, and has no licence file
                shutil.copytree(licences, program / "licences" / package["name"])


def requirements_of(*extras: str) -> list[str]:
    return [line for extra in extras for line in PROJECT["optional-dependencies"][extra]]


def resolve(requirements: Iterable[str]) -> list[str]:
    """Return the requirements that apply on Windows, including indirect ones.

    pip evaluates environment markers for the system that it runs on, whatever `--platform` says. So it is asked only
    for the metadata of wheels, and the markers are evaluated here.
    """
    wanted: set[str] = set()
    found = applicable(requirements, ())
    while not found <= wanted:
        wanted |= found
        with tempfile.TemporaryDirectory() as unused:
            report = json.loads(pip_for_windows(Path(unused), "--dry-run", "--report", "-", *sorted(wanted)))
        for wheel in report["install"]:
            found |= applicable(wheel["metadata"].get("requires_dist", ()), wheel.get("requested_extras", ()))
    return sorted(wanted)


def applicable(lines: Iterable[str], extras: Iterable[str]) -> set[str]:
    """Return the requirements whose markers hold on Windows, without those markers."""
    found = set()
    for requirement in map(Requirement, lines):
        marker, requirement.marker = requirement.marker, None
        if marker is None or any(marker.evaluate({**_WINDOWS, "extra": extra}) for extra in ("", *extras)):
            found.add(str(requirement))
    return found


def write_launcher(program: Path) -> None:
    """Write `bin/capsa.exe` as pip would on Windows: distlib's launcher, the path of Python, and a script in a zip."""
    with tempfile.TemporaryDirectory() as folder:
        install_for_windows(Path(folder), "distlib")
        launcher = Path(folder, "distlib", "t64.exe").read_bytes()
        [licence] = Path(folder).glob("distlib-*.dist-info/**/LICENSE*")
        shutil.copy(licence, program / "licences" / "distlib.txt")
    with zipfile.ZipFile(script := io.BytesIO(), "w") as archive:
        archive.writestr(zipfile.ZipInfo("__main__.py"), _LAUNCHED)
    (program / "bin").mkdir()
    (program / "bin" / "capsa.exe").write_bytes(launcher + b"#!<launcher_dir>\\..\\python.exe\r\n" + script.getvalue())


def compile_modules(folder: Path, root: Path) -> None:
    """Compile bytecode that Python uses without looking at the source: an upgrade replaces both together."""
    mode = PycInvalidationMode.UNCHECKED_HASH
    if not compileall.compile_dir(folder, quiet=1, stripdir=root, invalidation_mode=mode):
        sys.exit(f"A module in {folder} cannot be compiled.")


def install_for_windows(target: Path, *requirements: str) -> None:
    """Install wheels for Windows into a folder, and exit with an error unless all have their locked versions."""
    pip_for_windows(target, *requirements)
    require_locked([target], _LOCKED)


def pip_for_windows(target: Path, *words: str) -> bytes:
    """Install wheels for Windows into a folder, without their dependencies; return pip's output."""
    wheels = ("--platform", "win_amd64", "--only-binary", ":all:", "--no-deps")
    quiet = ("--quiet", "--disable-pip-version-check", "--root-user-action", "ignore")
    with tempfile.TemporaryDirectory() as folder:
        # Given the lock file itself, pip would ignore the entries whose markers apply only on Windows.
        constraints = Path(folder, "constraints.txt")
        constraints.write_text("".join(f"{name}=={version}\n" for name, version in _LOCKED.items()))
        options = ("--constraint", str(constraints), "--no-compile", "--target", str(target))
        return run_python("-m", "pip", "install", *wheels, *quiet, *options, *words)


def run_python(*words: str) -> bytes:
    return subprocess.run([sys.executable, "-I", *words], stdout=subprocess.PIPE, check=True).stdout


if __name__ == "__main__":
    main()
