"""Decide whether the copies on a node count, by how well it kept what it had confirmed."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

FAILED_AUDITS_MAX: Final = 3
"""The number of failed audits at which a node's copies stop counting. Replacing a disk fails only one."""
PASSED_AUDITS_NEEDED: Final = 3
"""Audits in a row that a node has to pass for its failures to be forgotten."""


class Reputation(Struct, frozen=True, array_like=True):
    """What audits of a node found: how many it failed, and how many it has passed since."""

    broken: int = 0
    kept: int = 0

    @property
    def trusted(self) -> bool:
        """Whether the node has failed few enough audits that its copies count."""
        return self.broken < FAILED_AUDITS_MAX

    def audited(self, *, whole: bool) -> Reputation:
        """Return the reputation after another audit: `whole` if the node proved all blocks that it was asked for."""
        if not whole:
            return Reputation(min(self.broken + 1, FAILED_AUDITS_MAX))
        return (
            Reputation(self.broken, self.kept + 1)
            if self.broken and self.kept + 1 < PASSED_AUDITS_NEEDED
            else Reputation()
        )
