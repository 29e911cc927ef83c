"""Deliver alerts to an ntfy topic and pings to a healthcheck URL, and remember the failures for `status`."""

from __future__ import annotations

import logging
import re
from pathlib import Path
from typing import Final, Self

from blake3 import blake3
from msgspec import Struct

from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings, read_settings, settings_or_defaults
from capsa.core.health.alerts import Alert, Service, judge_answer, make_test_alert
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.errors import CapsaError, UnreachableError, UsageError
from capsa.net.tls import TlsFiles
from capsa.runtime import Lane, Workers
from capsa.stores.health_records import Codec, RecordKind

ANSWER_S: Final = 20.0
_REMEDY: Final = "Check the URL under Settings, Alerts in the web UI, and send a test there."
_log = logging.getLogger(__name__)


def _parse_failure(data: bytes) -> str | None:
    return data.decode() if re.match(rb"[0-9a-f]{8}\n.", data) else None


ALERT_FAILURES: Final = {
    service: RecordKind(f"messages to {service.noun}", f"{service}-failure.txt", Codec(str.encode, _parse_failure))
    for service in Service
}
"""The record of each service's last delivery, if that failed. Its lines are the URL's digest and the reason."""


class Destinations(Struct, frozen=True):
    """The secret URLs of the configured alert services, and the TLS certificates to trust."""

    urls: dict[Service, str]
    tls: TlsFiles

    def __repr__(self) -> str:
        return "Destinations()"

    @classmethod
    def of(cls, settings: HomeSettings) -> Self:
        urls = {Service.NTFY: settings.ntfy_url, Service.HEALTHCHECK: settings.healthcheck_url}
        return cls({service: url for service, url in urls.items() if url}, settings.tls)


async def deliver(root: Path, to: Destinations, alert: Alert, workers: Workers) -> str:
    """Send an alert to its service, and record the outcome. Return the error message, or "" on success."""
    # This import is deferred because few nodes send alerts.
    from capsa.net.webhook import call_webhook

    url = to.urls[alert.service]
    try:
        answer = await call_webhook(url, alert.headers, alert.body.encode(), tls=to.tls, seconds=ANSWER_S)
        reason = judge_answer(alert.service, *answer)
    except CapsaError as error:
        reason = error.message.rstrip(".")
    failure = reason and f"The last message to {alert.service.noun} was not delivered: {reason}."
    await workers.run(Lane.DISK, _record, root, alert.service, url, failure)
    return failure


async def send_test(home: DataDirectory, service: Service, workers: Workers) -> None:
    """Send a test alert. Raises `UsageError` if the service is not configured, and `UnreachableError` on failure."""
    to = Destinations.of(read_settings(home.root))
    if service not in to.urls:
        raise UsageError(f"A test cannot be sent, because {service.noun} is not set.")
    if failure := await deliver(home.root, to, make_test_alert(service, home.name), workers):
        raise UnreachableError(failure, "Check the address.")


def last_failure(root: Path, service: Service) -> str:
    """Return why the last delivery to a service failed; nothing if it did not, or if its URL has changed since."""
    digest, _, failure = (ALERT_FAILURES[service].get(root) or "").partition("\n")
    url = failure and Destinations.of(settings_or_defaults(root)).urls.get(service)
    return failure if url and digest == _digest(url) else ""


def check_alerts(root: Path) -> list[Finding]:
    """Return a warning for each alert service whose last delivery failed."""
    failures = (last_failure(root, service) for service in Service)
    return [Finding("alerts", Level.WARNING, failure, _REMEDY) for failure in failures if failure]


def _record(root: Path, service: Service, url: str, failure: str) -> None:
    try:
        ALERT_FAILURES[service].put(root, f"{_digest(url)}\n{failure}" if failure else None)
    except CapsaError as error:
        _log.warning("%s", error.message)


def _digest(url: str) -> str:
    return blake3(url.encode()).hexdigest()[:8]
