"""Installing, upgrading and uninstalling."""

from __future__ import annotations

import json
import subprocess
from contextlib import contextmanager

import pytest

from capsa import __version__
from tests.wine.computer import ROOT, TESTER
from tests.wine.folders import describe, fill

pytestmark = pytest.mark.big
INIT = ("init", "--name", "Win", "--copies", "0", "--no-passphrase")
UP = ("--listen", "none", "--http", "off")
APPS = r"Software\Microsoft\Windows\CurrentVersion\Uninstall\capsa"
LONG_PATH = ";".join([r"%USERPROFILE%\bin", *(rf"C:\Tools\Number {number}" for number in range(200)), ""])
"""Installers are known to cut off a PATH that is this long, and to expand its variables."""
REG_EXPAND_SZ = 2

_READ_KEY = """
import json, sys, winreg
try:
    key = winreg.OpenKey(winreg.HKEY_CURRENT_USER, sys.argv[1])
except FileNotFoundError:
    sys.exit(print("null"))
values = [winreg.EnumValue(key, index) for index in range(winreg.QueryInfoKey(key)[1])]
print(json.dumps({name.lower(): [value, kind] for name, value, kind in values}))
"""
_SET_PATH = """
import sys, winreg
winreg.SetValueEx(winreg.CreateKey(winreg.HKEY_CURRENT_USER, "Environment"), "Path", 0, 2, sys.argv[1])
"""


def registry(windows, key):
    return json.loads(windows.python(_READ_KEY, key))


@contextmanager
def in_use(windows, folder):
    """Make a folder the working directory of a program, such as a terminal. Then it cannot be renamed."""
    code = "import sys; print(flush=True); sys.stdin.read()"
    with windows.start(TESTER / "python.exe", "-c", code, cwd=folder, stdin=subprocess.PIPE) as holder:
        assert holder.stdout.readline()
        yield


def test_the_program_is_found_and_is_complete(windows, work):
    assert __version__ in windows.run(windows.program / "bin" / "capsa.exe", "--version")
    assert windows.path(windows.program / "bin") in registry(windows, "Environment")["path"][0].split(";")
    assert registry(windows, APPS)["displayversion"][0] == __version__
    shortcut = windows.shortcut.read_bytes()
    assert b"pythonw.exe" in shortcut and "-m capsa web".encode("utf-16-le") in shortcut

    licences = windows.program / "licences"
    assert {"capsa.txt", "distlib.txt", "python", "openssl", "vc14_runtime"} <= {one.name for one in licences.iterdir()}
    files = [file for file in windows.program.rglob("*") if file.is_file()]
    modules = [file for file in files if file.suffix == ".py" and file.parent != windows.program]
    assert not [module for module in modules if not any(module.parent.glob(f"__pycache__/{module.stem}.*.pyc"))]
    places = [bytes(ROOT), bytes(TESTER.parent.resolve())]
    assert not [file for file in files if any(place in file.read_bytes() for place in places)]

    (work / "platform.py").write_text("raise SystemExit('a module of the current folder was imported')")
    extras = "awscrt.checksums, grpc, iroh, keyring, multipart, obstore, PIL.Image, watchfiles, websockets, zeroconf"
    code = f"import capsa.platform, platform, sqlite3, ssl, lzma, bz2, {extras}; print(platform.system())"
    assert windows.run(windows.program / "python.exe", "-c", code, cwd=work).strip() == "Windows"


def test_an_upgrade_stops_the_nodes_in_order_and_starts_them_again(windows, work):
    """One node is a service, and another one was started in a terminal, with a relative data directory."""
    documents = fill(work / "Docs")
    windows.capsa(*INIT)
    windows.capsa("service", "install", "--", *UP)
    windows.capsa("backup", documents)
    other = ("--home", f"{work.name}\\other")
    windows.capsa(*other, *INIT)
    stale = windows.program / "Lib" / "site-packages" / "capsa" / "removed_since.py"
    stale.touch()
    path = registry(windows, "Environment")["path"]

    with (
        windows.running(*other, "up", *UP) as node,
        windows.running("--home", work / "none", "web", "--no-open") as first_steps,
    ):
        node.document()
        first_steps.document()
        assert windows.install() == 0
        assert node.finish() == 0
        first_steps.finish()

    assert not stale.exists()
    assert {path.name for path in windows.installation.iterdir()} == {"program", "uninstall.exe"}
    assert registry(windows, "Environment")["path"] == path
    assert windows.capsa("service", "status")[-1]["running"]
    windows.capsa("restore", "Docs", "-o", work / "back")
    assert describe(work / "back" / "Docs") == describe(documents)
    assert windows.capsa(*other, "stop") == windows.capsa("stop") == [{"stopped": True}]


def test_an_upgrade_that_cannot_replace_the_program_leaves_it_running(windows):
    windows.capsa(*INIT)
    windows.capsa("service", "install", "--", *UP)
    (former := windows.program / "former.txt").touch()
    with in_use(windows, windows.program):
        assert windows.install() == 2
    former.unlink()
    assert windows.capsa("service", "status")[-1]["running"]
    assert windows.capsa("stop") == [{"stopped": True}]


def test_uninstalling_stops_the_node_and_leaves_the_data(windows, work):
    documents = fill(work / "Docs")
    windows.capsa(*INIT)
    windows.capsa("service", "install", "--", *UP)
    windows.capsa("backup", documents)
    command = windows.path(windows.program / "bin")
    windows.python(_SET_PATH, f"{command};{LONG_PATH}")

    assert windows.uninstall() == 0
    assert not windows.processes()
    assert not windows.installation.exists() and not windows.shortcut.exists()
    assert registry(windows, APPS) is None
    assert registry(windows, "Environment")["path"] == [LONG_PATH, REG_EXPAND_SZ]
    assert "capsa" not in str(registry(windows, r"Software\Microsoft\Windows\CurrentVersion\Run"))

    assert windows.install() == 0
    assert registry(windows, "Environment")["path"] == [f"{LONG_PATH};{command}", REG_EXPAND_SZ]
    assert windows.capsa("service", "status")[-1]["running"]
    windows.capsa("restore", "Docs", "-o", work / "back")
    assert describe(work / "back" / "Docs") == describe(documents)
