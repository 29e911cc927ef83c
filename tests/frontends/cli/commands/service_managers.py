"""Scripts that stand in for systemd and launchd."""

from __future__ import annotations

import os
import platform
from pathlib import Path

import pytest

SYSTEMCTL = """
case "$*" in
*ActiveState*) cat "$FAKE/state" 2>/dev/null || true ;;
*" restart "*)
    printf 'ActiveState=active\\nActiveEnterTimestamp=Sun 2026-12-20 15:54:00 UTC\\n' > "$FAKE/state"
    . "$FAKE/on-start" ;;
*"disable --now"*|*" stop "*) rm -f "$FAKE/state" ;;
esac
"""
LOGINCTL = """
case "$1" in
show-user) echo "Linger=$(cat "$FAKE/linger" 2>/dev/null || echo no)" ;;
enable-linger) [ ! -e "$FAKE/forbidden" ] && echo yes > "$FAKE/linger" ;;
disable-linger) rm "$FAKE/linger" ;;
esac
"""
LAUNCHCTL = """
case "$1" in
print) case "$2" in */*/*|system/*) mv "$FAKE/ending" "$FAKE/ended" 2>/dev/null || cat "$FAKE/state" ;; esac ;;
bootstrap) echo "state = running" > "$FAKE/state" ;;
bootout) mv "$FAKE/state" "$FAKE/ending" ;; # the job is listed once more, as while its node shuts down
esac
"""
JOURNALCTL = """
echo "Dec 20 18:00:00 zoes-box python[7]: capsa: The disk is full."
"""


class Managers:
    """Scripts in the place of service managers, and the folder where they and their records lie."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "on-start").touch()
        scripts = {"systemctl": SYSTEMCTL, "loginctl": LOGINCTL, "launchctl": LAUNCHCTL, "journalctl": JOURNALCTL}
        for name, does in scripts.items():
            script = folder / name
            script.write_text(f'#!/bin/sh\necho "{name} $*" >> "$FAKE/calls"\n{does}')
            script.chmod(0o755)

    def calls(self) -> list[str]:
        """What was called since the last time, but for questions."""
        calls = self.folder / "calls"
        lines = calls.read_text().splitlines() if calls.exists() else []
        calls.unlink(missing_ok=True)
        return [line for line in lines if " show" not in line and " print " not in line]


@pytest.fixture
def managers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Managers:
    folder = tmp_path / "managers"
    folder.mkdir()
    monkeypatch.setenv("FAKE", str(folder))
    monkeypatch.setenv("PATH", f"{folder}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("HOME", str(tmp_path / "user"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(platform, "system", lambda: "Linux")
    return Managers(folder)
