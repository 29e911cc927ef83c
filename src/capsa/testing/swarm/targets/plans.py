"""Generate from a seed the plan of a run with backup targets: the owner's commands, and faults of the media.

A plan begins with a backup to the first target, and continues with a few episodes (short sequences of related actions).
An impossible action is skipped, so a plan can be shrunk.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from capsa.testing.swarm.years.plans import DESKS, FRIENDS, Act, Does, Feature, YearsPlan, has_remote
from capsa.testing.world.sources import dice

BUCKET: Final = "cloud"
"""The name of the medium that is a bucket."""
REMOTE: Final = "drive"
"""The name of the medium that is an eventually consistent remote. All others are disks."""

_CYCLE: Final = 12
_ALONE: Final = frozenset({2, 4, 9, 11})
"""The remainders of the seeds, divided by `_CYCLE`, whose owner has no members and no daemon."""
_AMONG_FRIENDS: Final = frozenset({3, 7})
"""The values of `seed % _CYCLE` whose runs have both other members and targets.

In every other cycle, `draw_years` generates their plans, which combine a drive with all faults of a network.
"""
_MEDIA: Final[tuple[tuple[str, ...], ...]] = (
    ("usb",),
    ("usb",),
    ("usb", "spare"),
    ("usb", "spare"),
    ("usb", "spare"),
    (BUCKET,),
    ("usb", BUCKET),
)
_FEATURE_SHARES: Final = {
    Feature.KEEP_LAST: 0.3,
    Feature.NO_LOCAL_COPY: 0.5,
    Feature.OLD_FILES: 0.8,
    Feature.PACKED_FILES: 0.85,
}
_WEAR_CYCLE: Final = 19
_WITH_WEAR: Final = frozenset({1, 6, 13, 14, 17, 18})
"""The remainders of the seeds, divided by `_WEAR_CYCLE`, whose disks get damage that parity can correct."""
_FOLLOWING_SHARE: Final = 0.25
_CLEARANCE_SHARE: Final = 0.3
_KILLED: Final = (Does.BACKUP, Does.BACKUP_AGAIN, Does.SYNC, Does.VERIFY, Does.FORGET)
_KILLED_SHARE: Final = 0.05
_STEPS_MAX: Final = 80
_READS: Final = (Does.RESTORE_ALL, Does.RESTORE_ALL, Does.VERIFY, Does.DRILL, Does.BACKUP_AGAIN, Does.SYNC)
"""The commands that may meet damage."""
_OPTIONAL: Final = frozenset({*_READS, Does.BACKUP, Does.FORGET, Does.DAYS, Does.SWAP, Does.RESTORE, Does.ENLARGE})
"""The kinds of actions that are sometimes omitted from an episode."""

_Step = tuple[Does, str, str]
"""A planned step: the kind of action, the computer's slot, and the name of the medium."""


def is_about_targets(seed: int) -> bool:
    """Whether a seed of the `years` workload gets a plan that focuses on backup targets."""
    cycle, remainder = divmod(seed, _CYCLE)
    return remainder in _ALONE or (remainder in _AMONG_FRIENDS and cycle % 2 == 0)


def draw_with_targets(seed: int) -> YearsPlan:
    """Generate a plan with backup targets for a seed."""
    chance = dice(seed, "targets of years")
    friends = () if seed % _CYCLE in _ALONE else FRIENDS[:1]
    desks, media = DESKS[: chance.choice((1, 1, 2))], chance.choice(_MEDIA)
    if has_remote(seed):
        media = (REMOTE, *media[1:])
    features = [feature for feature, share in _FEATURE_SHARES.items() if chance.random() < share]
    if friends and len(desks) > 1:  # the only copy could be on the other computer, which calls for `copies 2`
        features = [one for one in features if one is not Feature.NO_LOCAL_COPY]
    plan = YearsPlan(seed, 1, desks, friends, one_folder=False, acts=(), features=tuple(features), media=media)
    steps = [*_beginning(chance, plan)]
    for _ in range(chance.choice((1, 1, 2))):
        episode = _episode(chance, plan)
        is_done_already = episode[1] == steps[-1] and episode[0][0] in {Does.ADD, Does.SWAP} and len(steps) == 2
        steps += episode[2:] if is_done_already else episode
    if not friends and len(desks) > 1 and dice(seed, "shared target").random() < _FOLLOWING_SHARE:
        steps += _following(plan)
    plan = replace(plan, acts=tuple(_act(chance, *step) for step in steps))
    # On a full disk, parity gives way to backups, so it promises nothing there.
    return _with_wear(plan) if seed % _WEAR_CYCLE in _WITH_WEAR and not plan.has(Does.FILL) else plan


def _with_wear(plan: YearsPlan) -> YearsPlan:
    """Add correctable disk damage after some updates. A separate random stream keeps the other actions unchanged."""
    chance, acts = dice(plan.seed, "wear of disks"), list[Act]()
    for act in plan.acts:
        acts.append(act)
        if act.does in (Does.BACKUP, Does.SYNC) and act.medium not in (BUCKET, REMOTE) and chance.random() < 0.5:
            kinds = (Does.WEAR, chance.choice(_READS))[: chance.choice((1, 2))]
            acts += [_act(chance, does, act.place, act.medium) for does in kinds]
    return replace(plan, acts=tuple(acts))


def ends_with_clearance(plan: YearsPlan) -> bool:
    """Whether the owner deletes all files in the end, and the space must return.

    That needs a single computer without a daemon, since a computer frees no space in the folders of others on a target.
    """
    is_single = bool(plan.media) and not plan.friends and not plan.has(Does.RECOVER)
    return is_single and dice(plan.seed, "clearance of targets").random() < _CLEARANCE_SHARE


def _act(chance: random.Random, does: Does, desk: str, medium: str) -> Act:
    steps = chance.randint(1, _STEPS_MAX) if does in _KILLED and chance.random() < _KILLED_SHARE else 0
    return Act(0.0, does, desk, chance.randrange(2**32), steps, routine=True, medium=medium)


def _beginning(chance: random.Random, plan: YearsPlan) -> Iterator[_Step]:
    """Yield the steps of each computer's first backup. Without members, a second computer recovers from the target."""
    first, medium = plan.desks[0], plan.media[0]
    start = (Does.ADD, Does.BACKUP) if chance.random() < 0.7 else (Does.BACKUP, Does.ADD, Does.SYNC)
    yield from _at(first, medium, start)
    for desk in plan.desks[1:]:
        yield from _at(desk, medium, (Does.BACKUP,) if plan.friends else (Does.RECOVER, Does.BACKUP))


def _episode(chance: random.Random, plan: YearsPlan) -> list[_Step]:
    """Return a random scenario: a short sequence of related steps, such as damaging a disk and reading from it."""
    desk, read = chance.choice(plan.desks), chance.choice(_READS)
    one, other = chance.sample(plan.media, 2) if len(plan.media) > 1 else plan.media * 2
    replacing = (Does.REPLACE,) if chance.random() < 0.5 else ()
    turn = _at(desk, other, (Does.SWAP, chance.choice((Does.BACKUP, Does.BACKUP, Does.SYNC))))
    loss = _at(desk, one, (Does.SWAP, Does.BACKUP, Does.LOSE, Does.RECOVER, *replacing, Does.RESTORE))
    damage = _at(desk, one, (Does.ADD, Does.BACKUP, Does.DAMAGE, read, Does.BACKUP_AGAIN))
    episodes = [
        [*turn, *_at(desk, one, (Does.SWAP, Does.BACKUP, read))],
        [*loss, *_at(desk, other, (Does.ADD, Does.SYNC, Does.BACKUP, read))],
        [*turn, *loss, *_at(desk, other, (chance.choice((Does.RECOVER, Does.SWAP)), Does.BACKUP))],
        *[damage] * 4,
        _at(desk, one, (Does.ADD, Does.STRAY, Does.BACKUP, read)),
        _at(desk, one, (Does.ADD, Does.FILL, Does.BACKUP, Does.FORGET, Does.SYNC, Does.DAYS, Does.ENLARGE)),
        _at(desk, one, (Does.ADD, Does.BACKUP, Does.FORGET, Does.SYNC, Does.DAYS, Does.SYNC, Does.DAYS, Does.SYNC)),
    ]
    if one == BUCKET:
        episodes += [_at(desk, one, (Does.ADD, Does.SYNC, Does.EMPTY, read, Does.BACKUP))] * 4
        episodes += [_at(desk, one, (Does.ADD, Does.OUTAGE, Does.BACKUP, read, Does.OUTAGE))] * 2
    elif one == REMOTE:
        episodes += [_at(desk, one, (Does.ADD, Does.BACKUP, Does.DENY, read, Does.BACKUP))] * 3
        episodes += [_at(desk, one, (Does.ADD, Does.UNPLUG, Does.BACKUP, Does.OUTAGE, read, Does.BACKUP))] * 4
    else:
        episodes.append(_at(desk, one, (Does.PULL, Does.BACKUP, read, Does.DAYS, Does.SWAP)))
        episodes.append(_at(desk, one, (Does.SWAP, Does.UNPLUG, Does.BACKUP, read, Does.SWAP)))
        episodes.append(_at(desk, one, (Does.SWAP, Does.CLONE, Does.BACKUP, Does.USE_CLONE, Does.BACKUP)))
    if plan.friends and len(plan.desks) == 1:
        episodes += [[*_at(desk, one, (Does.ADD, Does.BACKUP, Does.VANISH, read))]] * 3
    first, *rest = chance.choice(episodes)
    return [first, *(step for step in rest if step[0] not in _OPTIONAL or chance.random() < 0.9)]


def _following(plan: YearsPlan) -> Iterator[_Step]:
    """Yield steps in which one computer frees space on a shared target, and a second computer then verifies it."""
    (first, second), medium = plan.desks, plan.media[0]
    yield from _at(first, medium, (Does.ADD, Does.BACKUP, Does.FORGET, *(Does.DAYS, Does.SYNC) * 3))
    yield from _at(second, medium, (Does.ADD, Does.VERIFY))
    yield from _at(first, medium, (Does.ADD, Does.BACKUP))


def _at(desk: str, medium: str, kinds: Sequence[Does]) -> list[_Step]:
    return [(does, desk, medium) for does in kinds]
