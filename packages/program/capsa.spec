# How PyInstaller puts capsa, Python and all libraries into one folder: `make deb` and `make single-file` begin with it.
#
# PyInstaller is kept up, works offline, and takes its parts from PyPI. PyOxidizer is no longer maintained; `pex --scie` and
# everything on python-build-standalone download Python from elsewhere at build time.

import sys

from PyInstaller.utils.hooks import collect_all, collect_submodules, copy_metadata


def is_wanted(name: str) -> bool:
    """Leave out what only other Python programs can use."""
    return not name.startswith(("capsa.testing", "capsa.frontends.fsspec"))


data, libraries, modules = [], [], []
for package in ("capsa", "iroh"):  # they name files and modules that are found only as they run
    found = collect_all(package, filter_submodules=is_wanted)
    data, libraries, modules = data + found[0], libraries + found[1], modules + found[2]
for package in ("capsa", "grpcio", "iroh", "keyring", "mfusepy", "websockets", "zeroconf"):  # extras are not followed
    data += copy_metadata(package, recursive=True)  # the licences of all packages
modules += ["keyring.backends.SecretService", "mfusepy", "secretstorage"]  # imported by their names
modules += [] if sys.platform == "linux" else ["watchfiles._rust_notify"]

analysis = Analysis(
    ["program.py"],
    binaries=libraries,
    datas=[(source, place) for source, place in data if not source.endswith((".py", ".pyi", ".pyc"))],
    hiddenimports=[*modules, *collect_submodules("encodings")],
    excludes=["pillow_heif", "readline", "setuptools", "pkg_resources", "tkinter"],  # the first two are under the GPL
)
program = EXE(PYZ(analysis.pure), analysis.scripts, exclude_binaries=True, name="capsa")
COLLECT(program, analysis.binaries, analysis.datas, name="capsa")
