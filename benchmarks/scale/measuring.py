"""What is measured in each network, and its results as rows of a table."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from benchmarks.scale.machines import Machine, Network
from capsa.core.peers.failure_detector import NodeState

SETTLING_S: Final = 5.0
QUIET_S: Final = 60.0
LOSS: Final = 0.3
LOSSY_S: Final = 40.0
CUT_S: Final = 45.0
CUT_OFF: Final = 3
"""Nodes behind the cut: a house."""
_PATIENCE_S: Final = 600.0


class Row(Struct, frozen=True):
    """The figures of one network. Times in seconds: a median, then the last node's."""

    nodes: int
    joined: tuple[float, float]
    """Until nodes know a new member, and place blocks on its node."""
    died: tuple[float, float]
    """Until nodes count one as gone that lost its power."""
    healed: tuple[float, float]
    """After a partition: until nodes know what was said on the other side; until all count all as alive."""
    messages: float
    """Sent by a node in a second while nothing happens."""
    bytes: float
    sessions: float
    """Open at once at each node."""
    suspected: float
    """How often a node was falsely suspected by one other in an hour, while probes got lost."""
    lost: int
    """How often any node counted one as gone that was there."""


def measure(nodes: int, run: Executor, seed: int = 1) -> Callable[[], Row]:
    """Begin to run three networks of so many machines; return what waits for the figures."""
    first, second, third = (
        run.submit(usual, nodes, seed),
        run.submit(lose_probes, nodes, seed),
        run.submit(cut, nodes, seed),
    )

    def wait() -> Row:
        suspected, lost = second.result()
        return replace(first.result(), suspected=suspected, lost=lost, healed=third.result())

    return wait


def usual(nodes: int, seed: int = 1) -> Row:
    """Measure an idle network, a new member, and a death."""
    net = Network(nodes, seed)
    net.run(SETTLING_S)
    net.messages = net.bytes = 0
    net.run(QUIET_S)
    messages, size = net.messages / nodes / QUIET_S, net.bytes / nodes / QUIET_S
    sessions = statistics.mean(len(machine.sessions) for machine in net.up)
    joined = join(net)
    died = die(net, net.up[nodes // 2])
    return Row(nodes, joined, died, (0.0, 0.0), messages, size, sessions, 0.0, 0)


def join(net: Network) -> tuple[float, float]:
    """Let a new member in; return after how long half, and all, place blocks with its node in mind."""
    begun, others = net.now, net.up
    new = net.join()
    assert net.run(_PATIENCE_S, lambda: all(one.knowledge is new.knowledge for one in others)) is not None
    assert others[-1].knowledge.holders == new.knowledge.holders
    net.run(10)  # until it was heard by those that wanted to
    return _half_and_all([one.learnt_at - begun for one in others if one is not others[0]])


def die(net: Network, victim: Machine) -> tuple[float, float]:
    """Switch a machine off; return after how long half, and all, count it as gone."""
    begun = net.now
    victim.up = False
    gone: dict[Machine, float] = {}

    def noticed() -> bool:
        for one in net.up:
            if one not in gone and one.doubts.get(victim.node) is NodeState.GONE:
                gone[one] = net.now - begun
        return len(gone) == len(net.up)

    assert net.run(_PATIENCE_S, noticed) is not None
    return _half_and_all(list(gone.values()))


def lose_probes(nodes: int, seed: int = 1) -> tuple[float, int]:
    """Lose 30 % of the probes; return suspicions an hour for each pair of nodes, and how often one counted as gone."""
    net = Network(nodes, seed)
    net.run(SETTLING_S)
    net.judged.clear()
    net.loss = LOSS
    pairs = nodes * (nodes - 1)
    net.run(LOSSY_S)
    net.loss = 0.0
    gone = sum(count for (_, state), count in net.judged.items() if state is NodeState.GONE)
    suspected = sum(count for (_, state), count in net.judged.items() if state is NodeState.SUSPECT)
    return suspected / pairs * 3600 / LOSSY_S, gone


def cut(nodes: int, seed: int = 1, *, off: int = CUT_OFF, seconds: float = CUT_S) -> tuple[float, float]:
    """Cut some nodes off, say something new on either side, and heal; return until all know, and see each other."""
    net = Network(nodes, seed)
    net.run(SETTLING_S)
    up = net.up
    for number, one in enumerate(up):
        one.side = int(number < off)
    for one in (up[0], up[-1]):
        net.learn(one, (net.library.remark(one.member, 1),))
    net.run(seconds)
    assert len({id(one.knowledge) for one in up}) > 1
    for one in up:
        one.side = 0
    begun = net.now
    here = {one.node for one in up}
    assert net.run(_PATIENCE_S, lambda: len({id(one.knowledge) for one in up}) == 1) is not None
    known = max(one.learnt_at for one in up) - begun
    assert net.run(_PATIENCE_S, lambda: not any(here & one.doubts.keys() for one in up)) is not None
    return known, net.now - begun


def _half_and_all(times: Sequence[float]) -> tuple[float, float]:
    return statistics.median(times), max(times)
