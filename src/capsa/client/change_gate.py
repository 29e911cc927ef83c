"""Refuse a command's changes while the settings are invalid, except those that restore data or lock somebody out."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from capsa.core.control.changes import CHANGING, needs_valid_settings, only_recovers
from capsa.core.messages import Message


class ChangeGate:
    """Checks the settings before the first modifying request on a connection to the node."""

    def __init__(self, validate: Callable[[], None] | None = None) -> None:
        self.validate = validate
        """A function that raises `UsageError` if the settings are invalid; None if they need no further check."""
        self._exemptions = 0

    def check(self, message: Message) -> None:
        """Raise `UsageError` if a request needs valid settings, and they are invalid."""
        if self.validate is None:
            return
        is_change = type(message) in CHANGING and not only_recovers(message)
        if (is_change and not self._exemptions) or needs_valid_settings(message):
            self.check_settings()

    def check_settings(self) -> None:
        """Raise `UsageError` if the settings are invalid."""
        if self.validate is not None:
            self.validate()
            self.validate = None

    @contextmanager
    def exempt(self) -> Iterator[None]:
        """Let blocks and catalog entries be stored meanwhile. Requests that delete data are still refused."""
        self._exemptions += 1
        try:
            yield
        finally:
            self._exemptions -= 1
