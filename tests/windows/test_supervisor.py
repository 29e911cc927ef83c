"""The start at logon: the real registry and the real supervisor, with a script in the place of the node."""

from __future__ import annotations

import socket
import subprocess
import sys
import uuid
import winreg
from contextlib import suppress

import pytest

from capsa.errors import RefusedError
from capsa.platform.services.managers import check_may_change, manager_of
from capsa.platform.services.unit_files import Service
from capsa.platform.windows import supervisor

pytestmark = pytest.mark.steady
NODE = """
import os, socket, sys
print(os.environ.get("CAPSA_PASSPHRASE", "") + "started", flush=True)
order = socket.create_connection(("127.0.0.1", int(sys.argv[1]))).recv(1)
if order == b"r":
    from capsa.platform.processes import restart
    restart(["-c", ""])
sys.exit(int(order))
"""


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(120)
        yield server


@pytest.fixture
def manager(tmp_path, listener, monkeypatch):
    monkeypatch.setattr("capsa.platform.services.unit_files._RETRY_SECONDS", 0)
    command = (sys.executable, "-c", NODE, str(listener.getsockname()[1]), 'Grüße "日本" & %PATH%')
    made = manager_of(Service(f"capsa-test-{uuid.uuid4().hex[:8]}", tmp_path, command))
    made.install()
    yield made
    if made.file.exists():
        made.remove()
    made.file.with_suffix(".log").unlink(missing_ok=True)


def logon_command(manager):
    with winreg.OpenKey(winreg.HKEY_CURRENT_USER, supervisor.RUN_KEY) as key:
        return winreg.QueryValueEx(key, manager.file.stem)[0]


@pytest.mark.parametrize("final_exit", [b"0", b"2"])
def test_the_logon_command_restarts_a_node_until_it_exits_on_purpose(manager, listener, final_exit):
    assert "pythonw.exe" in logon_command(manager)
    with subprocess.Popen(logon_command(manager)) as process:
        for status in (b"1", b"r", final_exit):
            with listener.accept()[0] as node:
                assert manager.state().running
                node.sendall(status)
        assert process.wait(120) == 0
    assert not manager.state().running
    assert manager.read_log().count("started\n") == 3
    assert "The node exited with status 1." in manager.read_log()


def test_a_second_supervisor_exits_and_removal_ends_a_node_that_hangs(manager, listener):
    manager.start()
    with listener.accept()[0] as node:
        assert subprocess.run(logon_command(manager), timeout=120, check=False).returncode == 0
        manager.remove()
        node.settimeout(60)
        with suppress(ConnectionError):
            assert node.recv(1) == b""
    assert (manager.state().running, manager.file.exists()) == (False, False)
    assert manager.read_log().count("started\n") == 1
    with pytest.raises(FileNotFoundError):
        logon_command(manager)


def test_the_node_does_not_inherit_a_passphrase(manager, listener, monkeypatch):
    monkeypatch.setenv("CAPSA_PASSPHRASE", "secret")
    manager.start()
    with listener.accept()[0] as node:
        assert manager.read_log() == "started\n"
        node.sendall(b"0")


def test_an_entry_that_the_user_has_disabled_is_reported(manager):
    assert "Startup" not in manager.install()
    with winreg.CreateKey(winreg.HKEY_CURRENT_USER, supervisor.APPROVED_KEY) as key:
        winreg.SetValueEx(key, manager.file.stem, 0, winreg.REG_BINARY, b"\3" + bytes(11))
    assert "Startup" in manager.install()


def test_what_windows_would_not_start_is_refused(manager, monkeypatch):
    with pytest.raises(RefusedError, match="logged in"):
        check_may_change(system=True)
    monkeypatch.setattr(sys, "executable", "C:\\" + "long\\" * 50 + "capsa.exe")
    with pytest.raises(RefusedError, match="too long"):
        manager.install()


def test_only_the_entries_of_a_removed_program_are_removed(manager, tmp_path, monkeypatch):
    folder = tmp_path / "Zoë Ann" / "program"
    monkeypatch.setattr(sys, "executable", f"{folder}-other\\pythonw.exe")
    manager.install()
    supervisor.unregister_program(folder)
    assert "program-other" in logon_command(manager) and manager.file.exists()

    monkeypatch.setattr(sys, "executable", str(folder / "pythonw.exe").upper())
    manager.install()
    supervisor.unregister_program(folder)
    assert not manager.file.exists()
    with pytest.raises(FileNotFoundError):
        logon_command(manager)
