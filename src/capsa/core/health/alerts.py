"""What is sent to an ntfy topic and to a healthcheck URL, and what their answers mean.

An alert leaves the household, so it consists of fixed sentences: the messages of findings name files and folders.
The protocols are described at https://docs.ntfy.sh/publish/ and https://healthchecks.io/docs/http_api/.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.advice import advise
from capsa.core.health.alarms import Alarm, AlarmEvent, Problem, ProblemHistories
from capsa.core.health.status import HealthStatus
from capsa.core.text.times import show_day

_SENTENCES: Final = {
    Problem.DISK: "The disk has failed.",
    Problem.FULL: "The disk is full.",
    Problem.DAMAGE: "Stored data is damaged.",
    Problem.COPIES: "Files lack copies on other computers.",
    Problem.BACKUP: "A backup has failed or is overdue.",
    Problem.DRILL: "A test restore has failed.",
    Problem.CHANGES: "Most files of a folder were changed or deleted.",
}
_ADVICE: Final = advise("Open capsa on that computer, or run `capsa status` there.")
_PUBLISHED: Final = re.compile(rb'"event"\s*:\s*"message"')


class Service(StrEnum):
    """Where alerts go."""

    NTFY = "ntfy"
    HEALTHCHECK = "healthcheck"

    @property
    def noun(self) -> str:
        return "the ntfy topic" if self is Service.NTFY else "the healthcheck URL"


class Alert(Struct, frozen=True):
    """An HTTP request to an alerting service: a POST if it has a body, or else a GET. ntfy's headers must be ASCII."""

    service: Service
    headers: Mapping[str, str] = {}
    body: str = ""


PING: Final = Alert(Service.HEALTHCHECK)


def alert_of(alarm: Alarm, computer: str) -> Alert:
    """Return the ntfy message for an alarm on the computer of this name."""
    sentence = _SENTENCES[alarm.problem]
    if alarm.event is AlarmEvent.OVER:
        return Alert(Service.NTFY, {"Title": "capsa: a problem is over"}, f"{computer}: No longer true: {sentence}")
    body = f"{computer}: {sentence} This began on {show_day(alarm.since)}. {_ADVICE}"
    return Alert(Service.NTFY, {"Title": "capsa: your files need attention", "Priority": "high"}, body)


def make_test_alert(service: Service, computer: str) -> Alert:
    """Return the test alert with which the owner checks that a service is set up correctly."""
    body = f"{computer}: This is a test. Alerts of capsa will arrive here."
    return Alert(service, {"Title": "capsa: test"}, body) if service is Service.NTFY else PING


def is_all_well(health_status: HealthStatus, troubles: ProblemHistories) -> bool:
    """Whether to ping the healthcheck URL: the owner need not act, and no current problem has caused an alert.

    Backups that reach no other place are no success either. How long that may last is for the check's period to decide,
    because it differs between a share and a disk in a drawer.
    """
    is_lasting = any(trouble.told and problem in health_status.problems for problem, trouble in troubles.items())
    return not (health_status.needs_owner or health_status.awaits_target or is_lasting)


def judge_answer(service: Service, status: int, body: bytes) -> str:
    """Return why a server has not accepted an alert, or nothing. The body is never quoted: it may repeat the URL."""
    if status in (401, 403):
        return f"the server refuses the login (HTTP {status})"
    if 300 <= status < 400:
        return f"the server redirects to another address (HTTP {status})"
    if not 200 <= status < 300:
        return f"the server answered with HTTP {status}"
    # The body is checked too, because a captive portal, such as a hotel's login page, also answers with 200.
    if service is Service.NTFY:
        return "" if _PUBLISHED.search(body) else "the answer is not that of an ntfy server"
    if body.startswith(b"OK (not found)"):
        return "the server has no such check"
    return "the server has ignored the ping" if body.startswith(b"OK (") else ""
