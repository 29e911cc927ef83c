"""Requests to stop a process: signals, and on Windows the events of the console and the end of the session."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress

if sys.platform == "win32":
    from capsa.platform.windows import stop_events


def stop_signals() -> tuple[signal.Signals, ...]:
    """Return the signals by which a process is asked to stop. Under nohup(1), SIGHUP is not among them."""
    if sys.platform == "win32":
        return signal.SIGINT, signal.SIGBREAK
    elif signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        return signal.SIGINT, signal.SIGTERM
    else:
        return signal.SIGINT, signal.SIGTERM, signal.SIGHUP


def on_stop(stop: Callable[[str], None], *, is_service: bool = False) -> Callable[[], None]:
    """Let the running event loop call `stop` with the name of each request to stop; return a function that ends this.

    Requests are the `stop_signals` and the closing of the terminal. On Windows, only a process that `is_service` also
    hears of `ask_to_stop`, logoff and shutdown; after the last two, and after its console is closed, it has 5 seconds.
    """
    loop = asyncio.get_running_loop()
    if sys.platform == "win32":
        return stop_events.listen(lambda name: loop.call_soon_threadsafe(stop, name), with_window=is_service)
    else:
        heeded = stop_signals()
        for number in heeded:
            loop.add_signal_handler(number, stop, number.name)

        def remove() -> None:
            for number in heeded:
                loop.remove_signal_handler(number)

        return remove


def ask_to_stop(process: subprocess.Popen[bytes]) -> None:
    """Ask a child process to shut down gracefully. A child without an `on_stop` handler is terminated at once."""
    if sys.platform == "win32":
        if process.poll() is None and not stop_events.close_window(process.pid):
            process.terminate()
    else:
        process.terminate()


def report_ready() -> None:
    """Tell systemd that the service has started (sd_notify(3)). Do nothing if `NOTIFY_SOCKET` is not set."""
    _notify_systemd("READY=1")


def extend_stop_timeout(seconds: float) -> None:
    """Ask systemd not to kill the stopping service within the given time, whatever `TimeoutStopSec` says."""
    _notify_systemd(f"EXTEND_TIMEOUT_USEC={round(seconds * 1_000_000)}")


def _notify_systemd(state: str) -> None:
    if sys.platform != "win32" and (address := os.environ.get("NOTIFY_SOCKET")):
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.sendto(state.encode(), "\0" + address[1:] if address[0] == "@" else address)
