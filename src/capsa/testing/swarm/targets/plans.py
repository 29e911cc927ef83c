"""Generate from a seed the plan of a run with backup targets: the owner's commands, and faults of the media.

A plan begins with a backup to the first target, and continues with a few episodes (short sequences of related actions).
An impossible action is skipped, so a plan can be shrunk.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from capsa.testing.swarm.years.plans import (
    FRIENDS,
    MOVE_CYCLE,
    SLOTS,
    Action,
    ActionKind,
    Feature,
    YearsPlan,
    draw_move,
    has_remote,
)
from capsa.testing.world.sources import seeded_rng

BUCKET: Final = "cloud"
"""The name of the medium that is a bucket."""
REMOTE: Final = "drive"
"""The name of the medium that is an eventually consistent remote. All others are disks."""

_CYCLE: Final = 12
_ALONE: Final = frozenset({2, 4, 9, 11})
"""The values of `seed % _CYCLE` whose simulation runs have only backup targets: no other members and no daemon."""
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
"""The values of `seed % _WEAR_CYCLE` whose simulation runs give the target disks damage that parity can correct."""
_SICKNESS_CYCLE: Final = 31
_WITH_SICKNESS: Final = frozenset({1, 2, 4, 7, 19, 25, 28, 29, 30})
"""The values of `seed % _SICKNESS_CYCLE` whose runs end with an unreadable file, or with incomplete listings."""
_FOLLOWING_SHARE: Final = 0.25
_CLEARANCE_SHARE: Final = 0.3
_KILLED: Final = (ActionKind.BACKUP, ActionKind.BACKUP_AGAIN, ActionKind.SYNC, ActionKind.VERIFY, ActionKind.FORGET)
_KILLED_SHARE: Final = 0.05
_STEPS_MAX: Final = 80
_READS: Final = (
    ActionKind.RESTORE_ALL,
    ActionKind.RESTORE_ALL,
    ActionKind.VERIFY,
    ActionKind.DRILL,
    ActionKind.BACKUP_AGAIN,
    ActionKind.SYNC,
)
"""The simulated commands that read a target and so may find injected damage. A plan picks among them at random."""
_OPTIONAL: Final = frozenset(
    {
        *_READS,
        ActionKind.BACKUP,
        ActionKind.FORGET,
        ActionKind.DAYS,
        ActionKind.SWAP,
        ActionKind.RESTORE,
        ActionKind.ENLARGE,
    }
)
"""The kinds of actions that are sometimes omitted from an episode."""

_WITHOUT_MOVES: Final = frozenset({2, 9, 16, 18, 21, 22, 23, 25, 29, 31})
"""The values of `seed % MOVE_CYCLE` whose owner stays in one network."""
_BEFORE_MOVES: Final = (
    (),
    (),
    (ActionKind.PULL,),
    (ActionKind.PULL, ActionKind.BACKUP, ActionKind.FORGET),
    (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.FORGET),
    (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.UNPLUG),
    (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.LOSE, ActionKind.RECOVER, ActionKind.REPLACE, ActionKind.RESTORE),
)
_AFTER_MOVES: Final = (
    (),
    (ActionKind.RESTORE_ALL,),
    (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.RESTORE_ALL),
    (ActionKind.BACKUP, ActionKind.FORGET, ActionKind.ADD, ActionKind.EMPTY_BIN, ActionKind.RESTORE_ALL),
    (ActionKind.BACKUP, ActionKind.FORGET, *(ActionKind.DAYS, ActionKind.SYNC) * 2),
    (ActionKind.RESTORE_ELSEWHERE, ActionKind.REPLACE, ActionKind.RESTORE),
    (ActionKind.BACKUP, ActionKind.RESTORE_ELSEWHERE, ActionKind.REPLACE, ActionKind.RESTORE, ActionKind.ADD),
    (ActionKind.LOSE, ActionKind.RECOVER, ActionKind.REPLACE, ActionKind.RESTORE),
)

_Step = tuple[ActionKind, str, str]
"""A step of a simulation plan: the kind of action, which of the owner's computers acts, and the target's name."""


def is_about_targets(seed: int) -> bool:
    """Whether a seed of the `years` workload gets a plan that focuses on backup targets."""
    cycle, remainder = divmod(seed, _CYCLE)
    return remainder in _ALONE or (remainder in _AMONG_FRIENDS and cycle % 2 == 0)


def draw_with_targets(seed: int) -> YearsPlan:
    """Generate a plan with backup targets for a seed."""
    rng = seeded_rng(seed, "targets of years")
    friends = () if seed % _CYCLE in _ALONE else FRIENDS[:1]
    slots, media = SLOTS[: rng.choice((1, 1, 2))], rng.choice(_MEDIA)
    if has_remote(seed):
        media = (REMOTE, *media[1:])
    features = [feature for feature, share in _FEATURE_SHARES.items() if rng.random() < share]
    # Without a local copy, the only copy could be on the owner's other computer, and the status would advise `copies
    # 2`.
    if friends and len(slots) > 1:
        features = [one for one in features if one is not Feature.NO_LOCAL_COPY]
    plan = YearsPlan(seed, 1, slots, friends, one_folder=False, actions=(), features=tuple(features), media=media)
    steps = [*_beginning(rng, plan)]
    for _ in range(rng.choice((1, 1, 2))):
        episode = _episode(rng, plan)
        is_done_already = (
            episode[1:2] == steps[-1:] and episode[0][0] in {ActionKind.ADD, ActionKind.SWAP} and len(steps) == 2
        )
        steps += episode[2:] if is_done_already else episode
    if not friends and len(slots) > 1 and seeded_rng(seed, "shared target").random() < _FOLLOWING_SHARE:
        steps += _following(plan)
    if seed % _SICKNESS_CYCLE in _WITH_SICKNESS:
        steps += _sickness(seeded_rng(seed, "sick target"), plan)
    plan = _with_emptied_bins(replace(plan, actions=tuple(_action(rng, *step) for step in steps)))
    # On a full disk, parity is given up to make space for backups, so it cannot be relied on there.
    return _with_wear(plan) if seed % _WEAR_CYCLE in _WITH_WEAR and not plan.has(ActionKind.FILL) else plan


def _with_emptied_bins(plan: YearsPlan) -> YearsPlan:
    """Let the owner empty the bin of a full server before it gets more space. This has a random stream of its own."""
    rng, actions = seeded_rng(plan.seed, "emptied bins"), list[Action]()
    for action in plan.actions:
        if action.kind is ActionKind.ENLARGE and action.medium in (BUCKET, REMOTE):
            actions.append(_action(rng, ActionKind.EMPTY_BIN, action.place, action.medium))
        actions.append(action)
    return replace(plan, actions=tuple(actions))


def _with_wear(plan: YearsPlan) -> YearsPlan:
    """Add correctable disk damage after some updates. A separate random stream keeps the other actions unchanged."""
    rng, actions = seeded_rng(plan.seed, "wear of disks"), list[Action]()
    for action in plan.actions:
        actions.append(action)
        if (
            action.kind in (ActionKind.BACKUP, ActionKind.SYNC)
            and action.medium not in (BUCKET, REMOTE)
            and rng.random() < 0.5
        ):
            kinds = (ActionKind.WEAR, rng.choice(_READS))[: rng.choice((1, 2))]
            actions += [_action(rng, kind, action.place, action.medium) for kind in kinds]
    return replace(plan, actions=tuple(actions))


def with_moves(plan: YearsPlan) -> YearsPlan:
    """Add changes of networks to most plans. A separate random stream keeps the other actions unchanged."""
    if plan.seed % MOVE_CYCLE in _WITHOUT_MOVES:
        return plan
    rng, actions = seeded_rng(plan.seed, "moves"), list(plan.actions)
    slot = rng.choice(plan.slots)
    # The episodes are inserted from the end, so that none lands within another.
    for at in sorted((rng.randint(2, len(actions)) for _ in range(rng.choice((1, 1, 2, 2)))), reverse=True):
        actions[at:at] = _move_episode(rng, plan, slot)
    return replace(plan, actions=tuple(actions))


def _move_episode(rng: random.Random, plan: YearsPlan, slot: str) -> list[Action]:
    """Return a change of networks, with what the owner does just before and after it."""
    one, other = rng.sample(plan.media, 2) if len(plan.media) > 1 else plan.media * 2
    before = [_action(rng, kind, slot, one) for kind in rng.choice(_BEFORE_MOVES)]
    move = draw_move(rng, slot, one)
    medium = rng.choice((one, other))
    return [*before, move, *(_action(rng, kind, slot, medium) for kind in rng.choice(_AFTER_MOVES))]


def ends_with_clearance(plan: YearsPlan) -> bool:
    """Whether the owner deletes all files in the end, and the space must return.

    That needs a single computer without a daemon, since a computer frees no space in the folders of others on a target.
    """
    is_single = bool(plan.media) and not plan.friends and not plan.has(ActionKind.RECOVER)
    return is_single and seeded_rng(plan.seed, "clearance of targets").random() < _CLEARANCE_SHARE


def _action(rng: random.Random, kind: ActionKind, slot: str, medium: str) -> Action:
    steps = rng.randint(1, _STEPS_MAX) if kind in _KILLED and rng.random() < _KILLED_SHARE else 0
    return Action(0.0, kind, slot, rng.randrange(2**32), steps, routine=True, medium=medium)


def _beginning(rng: random.Random, plan: YearsPlan) -> Iterator[_Step]:
    """Yield the steps of each computer's first backup. Without members, a second computer recovers from the target."""
    first, medium = plan.slots[0], plan.media[0]
    start = (
        (ActionKind.ADD, ActionKind.BACKUP)
        if rng.random() < 0.7
        else (ActionKind.BACKUP, ActionKind.ADD, ActionKind.SYNC)
    )
    yield from _at(first, medium, start)
    for slot in plan.slots[1:]:
        yield from _at(slot, medium, (ActionKind.BACKUP,) if plan.friends else (ActionKind.RECOVER, ActionKind.BACKUP))


def _episode(rng: random.Random, plan: YearsPlan) -> list[_Step]:
    """Return a random scenario: a short sequence of related steps, such as damaging a disk and reading from it."""
    slot, read = rng.choice(plan.slots), rng.choice(_READS)
    one, other = rng.sample(plan.media, 2) if len(plan.media) > 1 else plan.media * 2
    replacing = (ActionKind.REPLACE,) if rng.random() < 0.5 else ()
    turn = _at(slot, other, (ActionKind.SWAP, rng.choice((ActionKind.BACKUP, ActionKind.BACKUP, ActionKind.SYNC))))
    loss = _at(
        slot,
        one,
        (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.LOSE, ActionKind.RECOVER, *replacing, ActionKind.RESTORE),
    )
    damage = _at(slot, one, (ActionKind.ADD, ActionKind.BACKUP, ActionKind.DAMAGE, read, ActionKind.BACKUP_AGAIN))
    episodes = [
        [*turn, *_at(slot, one, (ActionKind.SWAP, ActionKind.BACKUP, read))],
        [*loss, *_at(slot, other, (ActionKind.ADD, ActionKind.SYNC, ActionKind.BACKUP, read))],
        [*turn, *loss, *_at(slot, other, (rng.choice((ActionKind.RECOVER, ActionKind.SWAP)), ActionKind.BACKUP))],
        *[damage] * 4,
        _at(slot, one, (ActionKind.ADD, ActionKind.STRAY, ActionKind.BACKUP, read)),
        _at(
            slot,
            one,
            (
                ActionKind.ADD,
                ActionKind.FILL,
                ActionKind.BACKUP,
                ActionKind.FORGET,
                ActionKind.SYNC,
                ActionKind.DAYS,
                ActionKind.ENLARGE,
            ),
        ),
        _at(
            slot,
            one,
            (
                ActionKind.ADD,
                ActionKind.BACKUP,
                ActionKind.FORGET,
                ActionKind.SYNC,
                ActionKind.DAYS,
                ActionKind.SYNC,
                ActionKind.DAYS,
                ActionKind.SYNC,
            ),
        ),
    ]
    if one == BUCKET:
        episodes += [_at(slot, one, (ActionKind.ADD, ActionKind.SYNC, ActionKind.EMPTY, read, ActionKind.BACKUP))] * 4
        episodes += [
            _at(slot, one, (ActionKind.ADD, ActionKind.OUTAGE, ActionKind.BACKUP, read, ActionKind.OUTAGE))
        ] * 2
    elif one == REMOTE:
        episodes += [_at(slot, one, (ActionKind.ADD, ActionKind.BACKUP, ActionKind.DENY, read, ActionKind.BACKUP))] * 3
        episodes += [
            _at(
                slot,
                one,
                (ActionKind.ADD, ActionKind.UNPLUG, ActionKind.BACKUP, ActionKind.OUTAGE, read, ActionKind.BACKUP),
            )
        ] * 4
    else:
        episodes.append(_at(slot, one, (ActionKind.PULL, ActionKind.BACKUP, read, ActionKind.DAYS, ActionKind.SWAP)))
        episodes.append(_at(slot, one, (ActionKind.SWAP, ActionKind.UNPLUG, ActionKind.BACKUP, read, ActionKind.SWAP)))
        episodes.append(
            _at(
                slot,
                one,
                (ActionKind.SWAP, ActionKind.CLONE, ActionKind.BACKUP, ActionKind.USE_CLONE, ActionKind.BACKUP),
            )
        )
    if plan.friends and len(plan.slots) == 1:
        episodes += [[*_at(slot, one, (ActionKind.ADD, ActionKind.BACKUP, ActionKind.VANISH, read))]] * 3
    first, *rest = rng.choice(episodes)
    return [first, *(step for step in rest if step[0] not in _OPTIONAL or rng.random() < 0.9)]


def _following(plan: YearsPlan) -> Iterator[_Step]:
    """Yield steps in which one computer frees space on a shared target, and a second computer then verifies it."""
    (first, second), medium = plan.slots, plan.media[0]
    yield from _at(
        first, medium, (ActionKind.ADD, ActionKind.BACKUP, ActionKind.FORGET, *(ActionKind.DAYS, ActionKind.SYNC) * 3)
    )
    yield from _at(second, medium, (ActionKind.ADD, ActionKind.VERIFY))
    yield from _at(first, medium, (ActionKind.ADD, ActionKind.BACKUP))


def _sickness(rng: random.Random, plan: YearsPlan) -> list[_Step]:
    """Return steps in which the owner keeps using a target whose fault lasts, and lets it free space."""
    fault = rng.choice((ActionKind.FAIL_READS, ActionKind.HIDE))
    kinds = [ActionKind.ADD, ActionKind.BACKUP, fault, rng.choice(_READS), ActionKind.BACKUP]
    if rng.random() < 0.5:
        kinds += [ActionKind.FORGET, *(ActionKind.DAYS, ActionKind.SYNC) * 2]
    return _at(rng.choice(plan.slots), plan.media[0], [*kinds, rng.choice(_READS)])


def _at(slot: str, medium: str, kinds: Sequence[ActionKind]) -> list[_Step]:
    return [(kind, slot, medium) for kind in kinds]
