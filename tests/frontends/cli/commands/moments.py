"""Moments that lie between two commands."""

from __future__ import annotations

import time
from datetime import UTC, datetime

from tests.frontends.cli.networks import until


def this_second():
    """Return the current second once it is over."""
    now = int(time.time())
    until(lambda: time.time() >= now + 1)
    return datetime.fromtimestamp(now, UTC)
