"""What missing copies wait for, so that no message presents them as under way when they are not."""

from __future__ import annotations

from msgspec import Struct


class CopyOutlook(Struct, frozen=True):
    """The circumstances that decide whether missing copies can be made."""

    others: int
    """How many other computers the network has."""
    online: int
    """How many of these answer."""
    is_serving: bool = True
    """Whether a node keeps running after the command."""
    is_shut_out: bool = False
    is_paused: bool = False
    has_targets: bool = False

    def explain(self, wanted: int) -> str:
        """Return a clause that says what makes the missing copies, if `wanted` remote copies should exist."""
        if self.is_shut_out:
            return "members refuse the missing copies"
        if not self.others and self.has_targets:
            return "'capsa target sync' updates your targets"
        if not self.others:
            return "stored on this computer only: add a destination with 'capsa target add DISK' or 'capsa invite'"
        if self.others < wanted:
            return f"the missing copies need more computers: run 'capsa invite', or 'capsa copies {self.others}'"
        if not self.is_serving:
            return "'capsa up' makes the missing copies"
        if self.online < wanted:
            return "the missing copies are made when more computers are online"
        return "sending copies is paused" if self.is_paused else "the node makes the missing copies"
