"""Tell of problems on the desktop: by `notify-send` on Linux, and by `osascript` on macOS."""

from __future__ import annotations

import shutil
import sys
from html import escape
from pathlib import Path
from typing import Final

from capsa.api.home.settings import HomeSettings
from capsa.api.web.endpoint import was_opened_here
from capsa.core.health.alarms import Alarm, AlarmEvent
from capsa.core.text.advice import plain_message

_LENGTH_MAX: Final = 400
_SCRIPT: Final = "on run argv\ndisplay notification (item 2 of argv) with title (item 1 of argv)\nend run"


def notifier_of(root: Path, settings: HomeSettings) -> str | None:
    """Return the program that shows notifications, if they are wanted: by default, once `capsa web` was used."""
    is_wanted = was_opened_here(root) if getattr(settings, "notify", None) is None else settings.notify
    return shutil.which("osascript" if sys.platform == "darwin" else "notify-send") if is_wanted else None


def notification(program: str, alarm: Alarm) -> list[str]:
    """Return the command that shows an alarm. A problem stays on the screen until it is clicked, where that can be."""
    is_over, text = alarm.event is AlarmEvent.OVER, plain_message(" ".join(alarm.message.split()))[:_LENGTH_MAX]
    title = "capsa: this problem is over" if is_over else "Open capsa: your files need you"
    if Path(program).name == "osascript":
        return [program, "-e", _SCRIPT, title, text]
    body = escape(text, quote=False).replace("\\", "\\\\")  # desktops read markup, and notify-send escapes
    urgency = "low" if is_over else "critical"
    return [program, "--app-name=capsa", "--icon=capsa", f"--urgency={urgency}", "--", title, body]
