"""A stand-in for systemd on a walk's machines, which runs the command of the installed unit in the machine's network.

This file is also the program `systemctl`. `tests/big/test_service.py` tests the units under the real systemd.
"""

from __future__ import annotations

import os
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.process_ends import watch_process

_PID_FILE = ".service.pid"
_PATIENCE_SECONDS = 120


@contextmanager
def service_manager(folder):
    """Let `capsa service` work on the machine with this home folder, and kill its service at the end."""
    (programs := folder / ".programs").mkdir()
    enter = shlex.join(["cd", str(Path(__file__).parents[2])])
    systemctl = shlex.join([sys.executable, "-m", "tests.walks.services"])
    scripts = {"systemctl": f'{enter} && exec {systemctl} "$@"', "loginctl": "echo Linger=yes"}
    for name, script in scripts.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)
    with (folder / ".bashrc").open("a") as file:
        file.write('export PATH="$HOME/.programs:$PATH"\n')
    try:
        yield
    finally:
        end_service(folder)


def end_service(folder, number=signal.SIGKILL):
    """Send a signal to the machine's service, if it runs, and wait for its end."""
    with suppress(FileNotFoundError, ProcessLookupError):
        pid = int((folder / _PID_FILE).read_text())
        (folder / _PID_FILE).unlink()
        process = watch_process(pid)
        os.kill(pid, number)
        assert select.select([process], [], [], _PATIENCE_SECONDS)[0]
        os.close(process)


def _restart(folder, unit):
    end_service(folder, signal.SIGTERM)
    [command] = re.findall(r"^ExecStart=(.*)", (folder / ".config/systemd/user" / unit).read_text(), re.MULTILINE)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as ready, (folder / "service.log").open("ab") as log:
        ready.bind("\0ready")  # an abstract name belongs to its network namespace
        ready.settimeout(_PATIENCE_SECONDS)
        streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
        environment = {**os.environ, "NOTIFY_SOCKET": "@ready"}
        process = subprocess.Popen(shlex.split(command), cwd=folder, env=environment, start_new_session=True, **streams)
        (folder / _PID_FILE).write_text(str(process.pid))
        assert ready.recv(64) == b"READY=1"


if __name__ == "__main__":
    if "restart" in sys.argv:
        _restart(Path.home(), sys.argv[-1])
    elif "show" in sys.argv and (Path.home() / _PID_FILE).exists():
        sys.stdout.write("ActiveState=active\n")
