"""Inject the faults of the default workload.

There is only one limit: no fault destroys the last copy of an acknowledged block, since no store could survive that.
"""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Collection
from typing import Final, TypeAlias

from capsa.core.store.collection import SKEW_SECONDS_MAX
from capsa.testing.swarm.cluster import Cluster
from capsa.testing.swarm.plans import Fault, FaultKind
from capsa.testing.world.faults import Operation
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.wires import Link
from capsa.testing.world.world import Host

_Do: TypeAlias = Callable[[Cluster, Host, random.Random], Awaitable[bool]]

_SEGMENTS: Final = "store/segments/*"
_OF_DISKS: Final = {
    *(FaultKind.CRASH_AT_STEP, FaultKind.SYNC_FAILS, FaultKind.DISK_ERRS, FaultKind.DISK_FULL),
    *(FaultKind.ROT, FaultKind.PHANTOM, FaultKind.LOST_STORE),
}
"""The disk faults. Healing restarts a node after them, because a store does not write to a file that has failed."""
_CLOCK_ERRORS: Final = (-400 * 86400.0, -7200.0, -60.0, 60.0, 7200.0, 400 * 86400.0)


async def inject(cluster: Cluster, fault: Fault) -> bool:
    """Inject a planned fault into the cluster, and return whether it took effect."""
    if fault.kind in _OF_DISKS:
        cluster.had_disk_fault.add(fault.home)
    return await _FAULTS[fault.kind](cluster, cluster.host(fault.home), random.Random(fault.seed))


async def _crash(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    if not host.running:
        return False
    await cluster.grid.cut_power(host.name)
    return True


async def _crash_at_step(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    if not host.running:
        return False
    if rng.random() < 0.5:
        # Failing just before a sync leaves blocks that were written, but are not durable.
        host.disk.power_fails_syncing = _SEGMENTS
    else:
        host.fail_power_after(rng.randint(1, 200))
    return True


async def _restart(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    if not host.running:
        return False
    await host.stop()
    cluster.start(host.name)
    return True


async def _stop(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    if not host.running:
        return False
    await host.stop()
    return True


async def _partition(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    away, others = _sides(cluster.homes, rng)
    cluster.world.network.partition(others, away)
    return True


async def _one_way(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    away, others = _sides(cluster.homes, rng)
    cluster.world.network.silence(others, to=away)
    return True


def _sides(names: Collection[str], rng: random.Random) -> tuple[list[str], list[str]]:
    away = rng.sample(sorted(names), rng.randint(1, len(names) - 1))
    return away, [name for name in names if name not in away]


async def _heal(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    cluster.world.network.heal()
    return True


async def _lose(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    """Break all of a node's connections at once, so that both sides reconnect."""
    for other in cluster.homes:
        cluster.world.network.lose(host.name, other)
    return True


async def _slow(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    rate = rng.choice((5_000.0, 50_000.0, None))
    return _link(cluster, host, rng, Link(rng.uniform(0.1, 2.0), bandwidth_bytes_per_s=rate))


async def _flaky_link(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    return _link(cluster, host, rng, Link(0.01, reset_chance=0.02))


def _link(cluster: Cluster, host: Host, rng: random.Random, link: Link) -> bool:
    other = rng.choice([name for name in cluster.homes if name != host.name])
    cluster.world.network.set_link(host.name, other, link)
    return True


async def _sync_fails(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    """Let a sync fail: of a segment, or of any file."""
    times = rng.randint(1, 3)
    if rng.random() < 0.5:
        host.disk.faults.fail(Operation.SYNC, _SEGMENTS, count=times)
    else:
        host.disk.fail_syncs(times)
    return True


async def _disk_errs(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    host.disk.faults.fail(rng.choice(list(Operation)), after=rng.randint(0, 50), count=rng.randint(1, 3))
    return True


async def _disk_full(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    free, size = host.disk.space()
    host.disk.capacity = size - free + rng.choice((0, 10_000, 100_000))
    return True


async def _disk_slow(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    host.disk.faults.lag_seconds = rng.uniform(0.01, 1.0)
    return True


async def _rot(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    """Flip a few random bits in a node's segment files, provided that other disks have all its data."""
    names = [f"store/segments/{name}" for name in host.disk.names("store/segments")]
    if not names or not cluster.can_lose(host.name) or not cluster.others_have_all(host.name):
        return False
    for _ in range(rng.randint(1, 3)):
        name = rng.choice(names)
        # The trailing zeros are preallocated space.
        if size := len(host.disk.content(name).rstrip(b"\0")):
            cluster.rot(host.name, name, rng.randrange(size), 1 << rng.randrange(8))
    cluster.excuse(host.name)
    return True


async def _lose_write(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    """Silently lose or misdirect a disk write. Writing nodes are exempt, as they may have a block's only copy."""
    if host.name in cluster.plan.writers or not cluster.can_lose(host.name):
        return False
    faults, after = host.disk.faults, rng.randint(0, 10)
    if rng.random() < 0.5:
        faults.lose_writes(_SEGMENTS, after=after)
    else:
        faults.misdirect(_SEGMENTS, shift=rng.choice((-512, 512, 4096)), after=after)
    cluster.note_lost_writes(host.name)
    cluster.excuse(host.name)
    return True


async def _clock_jumps(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    """Set one clock wrong, and correct all others. If most clocks were wrong, no node could detect it."""
    for other in cluster.homes:
        cluster.host(other).clock.offset = 0.0
    host.clock.offset = rng.choice(_CLOCK_ERRORS)
    cluster.clock_was_ahead |= 0 < host.clock.offset <= SKEW_SECONDS_MAX
    return True


async def _clock_drifts(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    host.clock.drift = rng.choice((-0.05, -1e-4, 1e-4, 0.05))
    cluster.clock_was_ahead |= host.clock.drift > 0
    return True


async def _lost_store(cluster: Cluster, host: Host, rng: random.Random) -> bool:
    if not cluster.can_lose(host.name):
        return False
    if host.running:
        await cluster.grid.cut_power(host.name)
    host.disk.power_fails_at = host.disk.power_fails_syncing = None
    lose_store(host)
    cluster.excuse(host.name)
    cluster.lost_store.add(host.name)
    cluster.start(host.name)
    return True


_FAULTS: Final[dict[FaultKind, _Do]] = {
    FaultKind.CRASH: _crash,
    FaultKind.CRASH_AT_STEP: _crash_at_step,
    FaultKind.RESTART: _restart,
    FaultKind.STOP: _stop,
    FaultKind.PARTITION: _partition,
    FaultKind.ONE_WAY: _one_way,
    FaultKind.HEAL: _heal,
    FaultKind.LOSE: _lose,
    FaultKind.SLOW: _slow,
    FaultKind.SHAKY: _flaky_link,
    FaultKind.SYNC_FAILS: _sync_fails,
    FaultKind.DISK_ERRS: _disk_errs,
    FaultKind.DISK_FULL: _disk_full,
    FaultKind.DISK_SLOW: _disk_slow,
    FaultKind.ROT: _rot,
    FaultKind.PHANTOM: _lose_write,
    FaultKind.CLOCK_JUMPS: _clock_jumps,
    FaultKind.CLOCK_DRIFTS: _clock_drifts,
    FaultKind.LOST_STORE: _lost_store,
}
