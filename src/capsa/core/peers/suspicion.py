"""What a node remembers of another one that it probes, and how long that one has to answer once it is suspected."""

from __future__ import annotations

from math import log
from typing import Final

from msgspec import Struct, field

from capsa.core.ids import NodeId, OwnerId
from capsa.core.peers.rumours import Rumour

VOICES: Final = 3
"""Owners whose nodes must suspect a node before others believe it; fewer if there are fewer owners."""
NEVER: Final = float("-inf")


class ProbeSettings(Struct, frozen=True):
    """Times in seconds. Those of probes are longer while this node doubts itself (`Prober.slowness`)."""

    every_s: float = 1.0
    """Between probes of one node after the other."""
    answer_s: float = 2.0
    """After which others are asked to try."""
    helped_s: float = 3.0
    """For them to do so."""
    helpers: int = 3
    recent_s: float = 10.0
    """For so long after a node was heard, rumours about it change nothing."""
    suspected: float = 5.0
    """Periods, times the logarithm (base 10) of the number of nodes, that a suspect has to answer, if several owners'
    nodes suspect it."""
    alone: float = 6.0
    """How many times as long it has if only this node does."""
    refute_every_s: float = 2.0
    """Least time between two answers to rumours about this node: their numbers stay below the clock's."""


class Ask(Struct, frozen=True):
    """Ask each of these nodes to probe the target; tell `Prober.helped` what they answer."""

    target: NodeId
    through: tuple[NodeId, ...]


class ProbedPeer(Struct):
    """A node that is probed, as the one that probes it sees it."""

    owner: OwnerId
    incarnation: int
    heard_at: float = NEVER
    asked_at: float | None = None
    """When the probe began that is not answered yet."""
    missed: bool = False
    """Whether the probe failed, or the session broke since it was heard."""
    asked_others: bool = False
    answers: int = 0
    """Helpers that answered, whatever it was."""
    failed_at: float | None = None
    """Since when this node itself suspects it."""
    accusers: dict[OwnerId, Rumour] = field(default_factory=dict)
    accused_at: float | None = None
    """Since when enough owners' nodes suspect it."""
    word: Rumour | None = None
    """The newest in which it says itself that it is there."""
    suspected_at: float | None = None
    gone: bool = False


def time_to_answer(settings: ProbeSettings, voices: int, *, nodes: int) -> float:
    """Return the seconds that a suspect has to answer if so many owners' nodes suspect it; Lifeguard's formula."""
    least = settings.suspected * settings.every_s * max(1.0, log(nodes, 10))
    most = settings.alone * least
    confirmed = min(1.0, log(max(1, voices)) / log(VOICES))
    return most - (most - least) * confirmed
