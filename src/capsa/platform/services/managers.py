"""Service managers: systemd by `systemctl` and `loginctl`, launchd by `launchctl`, and the Run key of Windows."""

from __future__ import annotations

import os
import platform
import shlex
import shutil
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, Protocol

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.errors import CapsaError, RefusedError, reason_of
from capsa.platform.services.unit_files import (
    LINGERING,
    MARK,
    Service,
    launchd_plist,
    supervisor_file,
    systemd_unit,
)
from capsa.platform.status import path_exists
from capsa.suppression import log_suppressed

if sys.platform == "win32":
    from capsa.platform.windows import supervisor
else:
    import pwd

_PRINT: Final = at_terminal("`capsa service install --print` shows the file for those who install it themselves.")
_LOG_LINES: Final = 5000
_COMMAND_SECONDS: Final = 120.0
"""The timeout for a service manager's commands. systemd waits up to 90 seconds for a service to stop."""
_POLL_SECONDS: Final = 0.1
_AGENT_REMARK: Final = (
    "It runs only while you are logged in. Since macOS 15, it reaches the router and the computers of your local "
    "network only if you allow that under System Settings > Privacy & Security > Local Network. '--system' "
    "avoids both limits."
)


class ServiceState(Struct, frozen=True):
    """Whether a service runs, and since when (Unix time, None if that is unknown)."""

    running: bool
    since: float | None = None


class Manager(Protocol):
    """Installs and controls one service through the operating system's service manager."""

    file: Path
    log: str
    """The command or path with which a user reads the service's log."""
    controls_node: bool = True
    """Whether the manager can ask the node to shut down. If not, the caller stops the node, and awaits its start."""

    def text(self) -> str:
        """Return the file that describes the service."""

    def check_runs(self) -> None:
        """Raise `RefusedError` unless the manager runs here."""

    def install(self) -> str:
        """Write the file and have the service started with the computer, but not now. Return a remark, or nothing.

        Raises `RefusedError` where the manager does not run, or for a file that is not ours.
        """

    def start(self) -> None:
        """Start or restart the service. Raises `CapsaError` if its node is known to have failed."""

    def stop(self) -> None:
        """End the service, if it runs, and wait for that. It stays installed."""

    def state(self) -> ServiceState:
        """Return whether the service is running, and since when."""

    def read_log(self) -> str:
        """Return the last lines of the log; `RefusedError` if it cannot be read."""

    def remove(self) -> str:
        """End the service and undo what `install` did. Return a remark, or nothing."""


def manager_of(service: Service) -> Manager:
    """Return this operating system's `Manager` for a service."""
    if sys.platform == "win32":
        return RunKey(service)
    else:
        return Launchd(service) if platform.system() == "Darwin" else Systemd(service)


def check_may_change(*, system: bool) -> None:
    """Raise `RefusedError` if a system-wide service is to be changed on Windows, or by a user other than root."""
    if not system:
        return
    if sys.platform == "win32":
        raise RefusedError("On Windows, capsa runs only while you are logged in.", at_terminal("Leave out --system."))
    elif os.geteuid() != 0:
        raise RefusedError(
            "Only root can change services of the system.",
            at_terminal("Use sudo, and name the data directory with --home."),
        )


def service_user(root: Path) -> str:
    """Return the user as whom a system service runs: the files that a node writes must stay those of their owner."""
    if sys.platform != "win32":
        with suppress(OSError, KeyError):
            return pwd.getpwuid(root.stat().st_uid).pw_name
    return "root"


class Systemd:
    """Manages a node as a systemd unit, either of the current user or of the whole system."""

    controls_node = True

    def __init__(self, service: Service, folder: Path | None = None) -> None:
        self._service = service
        self._scope = [] if service.user else ["--user"]
        usual = Path("/etc/systemd/system") if service.user else _config_folder() / "systemd" / "user"
        self._unit = f"{service.name}.service"
        self.file = (folder or usual) / self._unit
        self.log = " ".join(["journalctl", *self._scope, "-u", service.name])

    def text(self) -> str:
        return systemd_unit(self._service)

    def install(self) -> str:
        _check_ours(self.file)
        self.check_runs()
        # Rendering the unit raises an error for an invalid path. That must happen before anything is changed.
        self.text()
        lingering, remark = (False, "") if self._service.user else self._linger()
        _write(self.file, systemd_unit(self._service, lingering=lingering))
        self._systemctl("daemon-reload")
        self._systemctl("enable", self._unit)
        return remark

    def start(self) -> None:
        try:
            self._systemctl("restart", self._unit)
        except RefusedError:
            raise CapsaError("The service is installed, but its node does not start.", f"See {self.log}.") from None

    def stop(self) -> None:
        self._systemctl("stop", self._unit)

    def read_log(self) -> str:
        return _run("journalctl", "-n", str(_LOG_LINES), *self._scope, "-u", self._service.name)

    def state(self) -> ServiceState:
        said = self._systemctl("show", self._unit, "--property=ActiveState,ActiveEnterTimestamp")
        facts = dict(line.partition("=")[::2] for line in said.splitlines())
        running = facts.get("ActiveState") == "active"
        return ServiceState(running, _parse_time(facts.get("ActiveEnterTimestamp", "")) if running else None)

    def remove(self) -> str:
        _check_ours(self.file)
        lingering = LINGERING in self.file.read_text("utf-8")
        self._systemctl("disable", "--now", self._unit)
        self.file.unlink()
        self._systemctl("daemon-reload")
        if not lingering:
            return ""
        _run("loginctl", "disable-linger")
        return "Other services of yours end at logout again, too: 'loginctl enable-linger' changes that."

    def check_runs(self) -> None:
        """Raise `RefusedError` unless the manager answers."""
        try:
            self._systemctl("show", "--property=Version")
        except RefusedError as error:
            whose = "" if self._service.user else " for this user"
            raise RefusedError(f"systemd does not run here{whose}. {error.message}", _PRINT) from None

    def _linger(self) -> tuple[bool, str]:
        """Let the user's services run while logged out. Return whether that is our doing, and a remark if it failed."""
        user = str(_user_id())
        try:
            if _run("loginctl", "show-user", user, "--property=Linger").strip() == "Linger=yes":
                return path_exists(self.file) and LINGERING in self.file.read_text("utf-8"), ""
        except CapsaError as error:
            log_suppressed(error, reason="`show-user` fails for a user who is neither logged in nor lingering.")
        try:
            _run("loginctl", "enable-linger")
        except CapsaError as error:
            log_suppressed(error, reason="The remark tells the user how to enable lingering.")
            return False, f"It runs only while you are logged in. 'sudo loginctl enable-linger {user}' changes that."
        return True, ""

    def _systemctl(self, *words: str) -> str:
        return _run("systemctl", *self._scope, *words)


class Launchd:
    """Manages a node through launchd on macOS, as a user agent or as a system daemon."""

    controls_node = True

    def __init__(self, service: Service, library: Path | None = None) -> None:
        self._service = service
        library = library or (Path("/Library") if service.user else _user_folder() / "Library")
        self._domain = "system" if service.user else f"gui/{_user_id()}"
        self._target = f"{self._domain}/{service.name}"
        self._log = library / "Logs" / f"{service.name}.log"
        self.file = library / ("LaunchDaemons" if service.user else "LaunchAgents") / f"{service.name}.plist"
        self.log = f"tail {shlex.quote(str(self._log))}"

    def text(self) -> str:
        return launchd_plist(self._service, self._log)

    def install(self) -> str:
        _check_ours(self.file)
        text = self.text()
        self.check_runs()
        self.stop()
        _write(self.file, text)
        self._log.parent.mkdir(parents=True, exist_ok=True)
        if self._service.user:  # The daemon's user may not create files in /Library/Logs.
            self._log.touch(0o600)
            shutil.chown(self._log, self._service.user)
        return "" if self._service.user else _AGENT_REMARK

    def check_runs(self) -> None:
        """Raise `RefusedError` unless the manager answers."""
        _run("launchctl", "print", self._domain)

    def start(self) -> None:
        if self._is_loaded():
            _run("launchctl", "kickstart", "-k", self._target)
        else:
            _run("launchctl", "bootstrap", self._domain, str(self.file))

    def stop(self) -> None:
        if self._is_loaded():
            try:
                _run("launchctl", "bootout", self._target)
            except RefusedError as error:
                # "In progress" is no failure: it only means that the node takes a while to stop.
                if "in progress" not in error.message:
                    raise
            # `bootout` returns before the job is gone, and a start within that time would be lost with the job.
            _wait_until(lambda: not self._is_loaded(), "launchd has not stopped the service.")

    def read_log(self) -> str:
        return _tail(self._log)

    def state(self) -> ServiceState:
        try:
            said = _run("launchctl", "print", self._target)
        except CapsaError as error:
            log_suppressed(error, reason="A service that launchd does not describe is shown as not running.")
            return ServiceState(running=False)
        return ServiceState(running="state = running" in said)

    def remove(self) -> str:
        _check_ours(self.file)
        self.stop()
        self.file.unlink()
        return ""

    def _is_loaded(self) -> bool:
        try:
            _run("launchctl", "print", self._target)
        except RefusedError:
            # Only launchd's answer counts. After a timeout, the service may still be running.
            return False
        return True


if sys.platform == "win32":

    class RunKey:
        """An entry in the user's Run key, which starts capsa's own supervisor at logon.

        A scheduled task would need the supervisor, too: the Task Scheduler restarts a task at most 255 times. By
        default it also starts none on battery, and ends each after three days.
        """

        controls_node = False

        def __init__(self, service: Service) -> None:
            self._service = service
            # No system service is ever installed, and the file of a user's service must not be taken for one.
            self.file = supervisor.file_of(f"{service.name}-system" if service.user else service.name)
            self.log = str(self.file.with_suffix(".log"))

        def text(self) -> str:
            return supervisor_file(self._service)

        def check_runs(self) -> None:
            """Do nothing, because every user has a Run key."""

        def install(self) -> str:
            _check_ours(self.file)
            supervisor.register(self._service.name)
            _write(self.file, self.text())
            if supervisor.is_disabled(self._service.name):
                return "Windows will not start it at logon: enable it under Settings > Apps > Startup."
            return "It runs only while you are logged in."

        def start(self) -> None:
            self.stop()
            supervisor.start(self._service.name)
            _wait_until(lambda: self.state().running, f"The service has not started. See {self.log}.")

        def stop(self) -> None:
            supervisor.ask_to_stop(self._service.name)
            _wait_until(lambda: not self.state().running, "The service has not stopped.")

        def state(self) -> ServiceState:
            return ServiceState(supervisor.is_running(self._service.name))

        def read_log(self) -> str:
            return _tail(Path(self.log))

        def remove(self) -> str:
            _check_ours(self.file)
            self.stop()
            supervisor.unregister(self._service.name)
            self.file.unlink()
            return ""


def _wait_until(is_done: Callable[[], bool], failure: str) -> None:
    end = time.monotonic() + _COMMAND_SECONDS
    while not is_done():
        if time.monotonic() > end:
            raise CapsaError(failure, "Try again.")
        time.sleep(_POLL_SECONDS)


def _tail(log: Path) -> str:
    try:
        with log.open(encoding="utf-8", errors="replace") as file:
            return "".join(deque(file, _LOG_LINES))
    except OSError as error:
        raise RefusedError(f"{log} cannot be read: {reason_of(error)}.") from None


def _user_id() -> int:
    if sys.platform == "win32":
        raise NotImplementedError("systemd and launchd do not run on Windows")
    else:
        return os.getuid()


def _config_folder() -> Path:
    named = Path(os.environ.get("XDG_CONFIG_HOME", ""))
    return named if named.is_absolute() else _user_folder() / ".config"


def _user_folder() -> Path:
    try:
        return Path.home()
    except RuntimeError:
        # A user in a container may have no home directory.
        return Path("/")


def _check_ours(file: Path) -> None:
    """Raise `RefusedError` if a service file exists that capsa did not write."""
    if path_exists(file) and MARK not in file.read_text("utf-8", "replace"):
        raise RefusedError(f"{file} was not written by capsa.", "Move it away, then try again.")


def _write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    # The file is replaced atomically, so that a full disk cannot truncate a working service file.
    draft = file.with_name(f".{file.name}.new")
    try:
        draft.write_text(text, "utf-8")
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)


def _run(*words: str) -> str:
    """Run a command of a service manager; return what it printed."""
    shown = " ".join(words)
    try:
        done = subprocess.run(
            words,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            timeout=_COMMAND_SECONDS,
            env={**os.environ, "LC_ALL": "C", "TZ": "UTC"},
        )
    except FileNotFoundError:
        raise RefusedError(f"This computer has no '{words[0]}', so it runs no services for capsa.", _PRINT) from None
    except subprocess.TimeoutExpired:
        raise CapsaError(f"'{shown}' took longer than {_COMMAND_SECONDS:g} seconds.", "Try again.") from None
    if done.returncode:
        said = _last_line(done.stderr.decode(errors="replace"))
        raise RefusedError(f"'{shown}' failed{f': {said}' if said else ''}.", _PRINT)
    return done.stdout.decode(errors="replace")


def _last_line(text: str) -> str:
    lines: Sequence[str] = text.strip().splitlines()
    return lines[-1].rstrip(".") if lines else ""


def _parse_time(text: str) -> float | None:
    """Read a time such as `Sun 2026-12-20 15:54:00 UTC`."""
    try:
        return datetime.strptime(text, "%a %Y-%m-%d %H:%M:%S UTC").replace(tzinfo=UTC).timestamp()
    except ValueError:
        return None
