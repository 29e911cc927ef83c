"""The request with which a host finds out whether it may set and apply lifecycle rules."""

from __future__ import annotations

from capsa.core.messages import Count, Message, Request


class CheckExpiry(Request["ExpiryConditions"], frozen=True, array_like=True):
    """Have the local node compare its clock with those of the other computers, and say what follows for expiry."""

    code = 960


class ExpiryConditions(Message, frozen=True, array_like=True):
    """The reply to `CheckExpiry`."""

    code = 961
    is_responsible: bool
    """Whether this computer applies the rules, rather than leaving that to the owner's servers."""
    is_disputed: bool
    """In a cluster, whether no majority confirms this clock; otherwise, whether it is far ahead of most others."""
    is_confirmed: bool
    """Whether other computers confirm the time."""
    earliest: Count
    """The Unix time by the slowest of the clocks that agree."""
    latest: Count
    """The Unix time by the fastest of the clocks that agree."""
    outdated: Count
    """The number of the owner's computers that still run release 0.6.0, and have not long been offline."""
