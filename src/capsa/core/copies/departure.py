"""The control messages with which a computer leaves its network, and the check of whether it can leave safely.

The node stops accepting blocks, and moves the blocks that it stores for others. Then the command signs the revocation
of this device. Every step can be repeated, so an interrupted departure can be resumed.
"""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Annotated, Final

from msgspec import Meta

from capsa.core.messages import Count, Message, Request


class LeaveStep(IntEnum):
    """A step of leaving the network: query the progress, begin, cancel or finish."""

    ASK = 0
    BEGIN = 1
    UNDO = 2
    END = 3


class Leave(Request["LeaveReply"], frozen=True, array_like=True):
    """Carry out a step of leaving the network."""

    code = 216
    step: LeaveStep = LeaveStep.ASK
    revocation: Annotated[bytes, Meta(max_length=48 * 1024)] = b""
    """For the last step: this device's signed revocation, which is stored and sent to all reachable nodes."""


NOT_COUNTED: Final = 1
"""The value of `LeaveReply.moving` while the node has not finished its first pass, but has no bytes to report."""


class LeaveReply(Message, frozen=True, array_like=True):
    """The node's progress in leaving the network."""

    code = 217
    leaving: bool
    left: bool
    moving: Count = 0
    """The bytes of other members' data that must still be moved or checked."""
    stuck: Count = 0
    """The bytes that have too few copies elsewhere, and that no other node accepts."""
    alone: Count = 0
    """The number of this computer's own claims that no other reachable node stores."""
    others: Count = 0
    """The number of other nodes that are reachable."""
    told: Count = 0
    """The number of nodes that have received this device's revocation."""


class Readiness(StrEnum):
    """Whether a node can leave without harm."""

    READY = "ready"
    MOVING = "moving"
    NO_OTHERS = "no others"
    """No other node is reachable, so nothing can be moved, and nobody would learn that this node has left."""
    STUCK = "stuck"
    """Some blocks cannot be moved away, because no other node accepts them."""
    ALONE = "alone"
    """Some of the owner's own files are on no other reachable node."""


def judge_readiness(reply: LeaveReply) -> Readiness:
    """Return whether a node is ready to leave the network, or else the obstacle to deal with first."""
    if not reply.others:
        return Readiness.NO_OTHERS
    if reply.moving:
        return Readiness.MOVING
    if reply.alone:
        return Readiness.ALONE
    return Readiness.STUCK if reply.stuck else Readiness.READY
