"""Control messages that preview what emptying a target's bin would delete."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from capsa.core.messages import Claims16, Count, Indexes, Message, Request, Text


class DescribeTargetBin(Request["TargetBin"], frozen=True, array_like=True):
    """Ask what emptying a backup target's bin (trash) would delete, without writing."""

    code = 320
    id: Text
    """The target's id."""
    after: Annotated[bytes, Meta(max_length=16)] = b""
    """The pagination cursor: the field `last` of the previous reply."""


class TargetBin(Message, frozen=True, array_like=True):
    """This computer's data on a target that no claim needs any more, whether or not the target knows that yet."""

    code = 321
    hindrance: Text
    """Why the bin may not be emptied now; empty if it may."""
    size: Count
    """The bytes that would be deleted."""
    retained: Count
    """The bytes that emptying the bin would keep, since no other member's clock confirms their retention's end."""
    claims: Claims16
    """One batch of the ids of released claims (removed data) that emptying the bin would affect, in ascending order."""
    only_there: Indexes
    """The indexes in `claims` of the removed data of which emptying the bin would delete a block with no local copy."""
    last: Annotated[bytes, Meta(max_length=16)]
    """The claim after which the next request continues; empty at the end."""
    advice: Text = ""
    """What to do so that the bin can be emptied; empty if an update or the health status's advice is enough."""
