"""`service`: what systemd and launchd are told. Both are scripts here that write down how they were called."""

from __future__ import annotations

import os
import platform
import plistlib
import pwd
import shlex
import zipfile
from pathlib import Path

import pytest

from capsa.errors import UsageError
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.service.homes import service_of
from capsa.platform.services.managers import Launchd
from capsa.platform.services.unit_files import Service, launchd_plist, systemd_unit
from tests.frontends.cli.commands.service_managers import Managers, managers
from tests.frontends.cli.inprocess import Capsa

__all__ = ["managers"]
ODD = '/mnt/my "disk" 100%/$HOME ${A}/a\\b'


def service(*command: str, user: str = "") -> Service:
    return Service("capsa-1", Path(ODD), command, user)


def test_a_unit_has_every_word_as_it_was_given() -> None:
    """By the rules of systemd.syntax(7), systemd.unit(5) for % and systemd.service(5) for $."""
    unit = systemd_unit(service("/opt/$x 5%/python", "--home", ODD, ";", "it's", user="ann"))
    lines = unit.splitlines()
    home = r"/mnt/my \"disk\" 100%%/$HOME ${A}/a\\b"
    assert f'ExecStart="/opt/$x 5%%/python" "--home" "{home.replace("$", "$$")}" ";" "it\'s"' in lines
    assert f'RequiresMountsFor="{home}"' in lines
    assert {"User=ann", "WantedBy=multi-user.target"} <= set(lines)


def test_a_property_list_has_every_word_as_it_was_given() -> None:
    words = ("/opt/python", "--home", f"{ODD}<&>")
    facts = plistlib.loads(launchd_plist(service(*words), Path("/log")).encode())
    assert facts["ProgramArguments"] == list(words)
    assert {"/usr/bin", "/opt/homebrew/bin"} <= set(facts["EnvironmentVariables"]["PATH"].split(":"))
    assert facts["KeepAlive"] == {"SuccessfulExit": False}
    assert facts["ProcessType"] == "Interactive", "launchd throttles all others"


def test_a_unit_lets_mail_gain_its_rights() -> None:
    """These disable setuid and setgid, as systemd.exec(5) says at NoNewPrivileges."""
    forbidden = ("NoNew", "Dynamic", "Lock", "MemoryDeny", "Private", "Protect", "Restrict", "SystemCall")
    for user in ("", "ann"):
        lines = systemd_unit(service("/opt/python", user=user)).splitlines()
        assert not [line for line in lines if line.startswith(forbidden)]


def test_only_the_unit_of_the_debian_package_gives_up_without_its_program() -> None:
    assert "\nConditionFileIsExecutable=/usr/lib/capsa/capsa\n" in systemd_unit(service("/usr/lib/capsa/capsa"))
    assert "Condition" not in systemd_unit(service("/mnt/later/python"))


@pytest.mark.parametrize("write", [systemd_unit, lambda odd: launchd_plist(odd, Path("/log"))])
def test_a_line_break_cannot_add_a_setting(write: object) -> None:
    assert callable(write)
    with pytest.raises(UsageError):
        write(service("/opt/python", "--home", "/mnt/a\nExecStartPre=b"))


@pytest.mark.steady
def test_a_service_of_systemd_comes_and_goes(alone: Capsa, managers: Managers, tmp_path: Path) -> None:
    assert alone("service", "status")[1][0]["installed"] is False
    code, [told] = alone("service", "install", "--", "--capacity", "1GB")
    file = Path(told["file"])
    assert (code, file.parent) == (0, tmp_path / "config" / "systemd" / "user")
    assert f'"--home" "{alone.home}" "up" "--capacity" "1GB"\n' in file.read_text()
    scope, unit = "systemctl --user", file.name
    assert managers.calls() == [
        "loginctl enable-linger",
        *(f"{scope} daemon-reload", f"{scope} enable {unit}", f"{scope} restart {unit}"),
    ]
    [state] = alone("service", "status")[1]
    assert (state["running"], state["since"]) == (True, "2026-12-20T15:54:00Z")

    assert alone("service", "install")[0] == 0, "with other options"
    managers.calls()
    assert alone("service", "remove") == (0, [{"removed": True}])
    assert managers.calls() == [
        *(f"{scope} disable --now {unit}", f"{scope} daemon-reload"),
        "loginctl disable-linger",
    ]
    assert not file.exists()
    assert alone("service", "remove") == (0, [{"removed": False}])


@pytest.mark.steady
def test_lingering_that_was_there_stays_and_one_that_is_forbidden_is_told(alone: Capsa, managers: Managers) -> None:
    (managers.folder / "forbidden").touch()
    assert alone("service", "install")[0] == 0
    assert "sudo loginctl enable-linger" in alone.stderr
    (managers.folder / "linger").write_text("yes")
    assert alone("service", "install")[0] == 0
    assert alone.stderr == ""
    assert alone("service", "remove")[0] == 0
    assert (managers.folder / "linger").exists()


@pytest.mark.steady
def test_a_service_of_launchd_comes_and_goes(
    alone: Capsa, managers: Managers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    file = Path(alone("service", "install")[1][0]["file"])
    assert file.parent == tmp_path / "user" / "Library" / "LaunchAgents"
    domain = f"gui/{os.getuid()}"
    assert managers.calls() == [f"launchctl bootstrap {domain} {file}"]
    assert "Local Network" in alone.stderr
    assert alone("service", "install")[0] == 0
    assert managers.calls() == [f"launchctl bootout {domain}/{file.stem}", f"launchctl bootstrap {domain} {file}"]
    assert alone("service", "status")[1][0]["running"] is True
    assert alone("service", "remove") == (0, [{"removed": True}])
    assert managers.calls() == [f"launchctl bootout {domain}/{file.stem}"]
    assert not file.exists()


@pytest.mark.steady
def test_a_daemon_of_launchd_gets_a_log_that_its_user_can_write(managers: Managers, tmp_path: Path) -> None:
    manager = Launchd(service("/opt/python", user=pwd.getpwuid(os.getuid()).pw_name), tmp_path)
    manager.install()
    log = Path(plistlib.loads(manager.file.read_bytes())["StandardErrorPath"])
    assert (log.parent, log.stat().st_uid) == (tmp_path / "Logs", os.getuid())


@pytest.mark.steady
def test_a_stopped_service_stays_installed(alone: Capsa, managers: Managers) -> None:
    assert alone("service", "stop") == (0, [{"stopped": False}])
    assert alone("service", "start")[0] == 7
    assert alone("service", "install")[0] == 0
    assert alone("service", "start") == (0, [{"started": False}])
    assert alone("service", "stop") == (0, [{"stopped": True}])
    [state] = alone("service", "status")[1]
    assert (state["installed"], state["running"]) == (True, False)
    assert alone("service", "uninstall") == (0, [{"removed": True}])


@pytest.mark.steady
def test_without_a_service_manager_nothing_is_changed(alone: Capsa, managers: Managers, tmp_path: Path) -> None:
    (managers.folder / "systemctl").write_text("#!/bin/sh\necho 'Failed to connect to bus' >&2\nexit 1\n")
    code, [told] = alone("service", "install")
    assert (code, told["error"]["kind"]) == (7, "refused")
    assert "systemd does not run here" in alone.stderr
    assert "--print" in told["error"]["hint"]
    assert not (tmp_path / "config").exists()
    assert "ExecStart=" in alone("service", "install", "--print")[1][0]["text"]


@pytest.mark.steady
def test_a_node_that_does_not_start_is_told_with_its_log(alone: Capsa, managers: Managers) -> None:
    (managers.folder / "on-start").write_text("exit 1")
    assert alone("service", "install")[0] == 1
    assert "does not start. See journalctl --user" in alone.stderr


def test_a_unit_that_somebody_else_wrote_is_left_alone(alone: Capsa, managers: Managers) -> None:
    file = Path(alone("service", "install", "--print")[1][0]["file"])
    file.parent.mkdir(parents=True)
    file.write_text("[Service]\n")
    assert alone("service", "install")[0] == alone("service", "remove")[0] == 7
    assert file.read_text() == "[Service]\n"
    assert managers.calls() == []


@pytest.mark.parametrize(
    "words",
    [
        ("install", "--", "--capacity", "much"),
        ("install", "--", "--home", "/mnt"),
        ("install", "--", "--no-such-option"),
        ("status", "--print"),
        ("remove", "--", "--capacity", "0"),
    ],
)
def test_what_up_would_refuse_is_refused_at_once(alone: Capsa, managers: Managers, words: tuple[str, ...]) -> None:
    assert alone("service", *words)[0] == 2
    assert managers.calls() == []


def test_only_root_installs_a_service_of_the_system(
    alone: Capsa, managers: Managers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert alone("service", "install", "--system")[0] == 7
    assert managers.calls() == []


@pytest.mark.full
def test_the_service_takes_over_from_a_node_in_a_terminal(alone: Capsa, managers: Managers) -> None:
    """And `restart` goes by it. What it runs is a node."""
    command = service_of(alone.home, ["--listen", "none", "--capacity", "0"]).command
    with NodeProcess.started(alone.home, "--listen", "none", "--capacity", "0") as node:
        assert alone("service", "install")[0] == 0
        assert alone("stop") == (0, [{"stopped": False}])
        assert node.stop() == 0
    managers.calls()
    begin = f"{shlex.join(command)} > /dev/null 2>&1 &\n"
    (managers.folder / "on-start").write_text(begin)
    try:
        assert alone("restart") == (0, [{"restarted": True}])
        assert [call.split()[2] for call in managers.calls()] == ["restart"]
    finally:
        assert alone("stop") == (0, [{"stopped": True}])


@pytest.mark.steady
def test_a_bundle_for_who_helps_has_the_log_of_the_service(alone: Capsa, managers: Managers, tmp_path: Path) -> None:
    assert alone("service", "install")[0] == 0
    assert alone("support-bundle", "-o", str(tmp_path / "bundle.zip"))[0] == 0
    with zipfile.ZipFile(tmp_path / "bundle.zip") as bundle:
        assert bundle.read("log.txt").decode().endswith(" capsa: The disk is full.")
    assert f"journalctl -n 5000 --user -u {service_of(alone.home).name}" in managers.calls()
