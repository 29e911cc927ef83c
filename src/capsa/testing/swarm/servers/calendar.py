"""Let days pass on the clocks of a cluster without simulating them, and set some of these clocks wrong."""

from __future__ import annotations

from collections.abc import Mapping

from capsa.testing.swarm.servers.cluster import Servers


class Calendar:
    """The wall clocks of all hosts, which start out right."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._skipped_seconds = 0.0
        self.errors: Mapping[str, float] = {}
        """By how many seconds each wrong clock is ahead."""

    def true_time(self) -> float:
        """Return the Unix time that a correct clock shows."""
        home = self._servers.homes[0]
        return self._servers.host(home).clock.now() - self.errors.get(home, 0.0)

    def skip(self, seconds: float) -> None:
        """Advance all clocks at once."""
        self._skipped_seconds += seconds
        self.set_errors(self.errors)

    def set_errors(self, errors: Mapping[str, float]) -> None:
        """Make the clocks of the given hosts wrong by so many seconds, and correct all others."""
        self.errors = errors
        for home in self._servers.homes:
            self._servers.host(home).clock.offset = self._skipped_seconds + errors.get(home, 0.0)
