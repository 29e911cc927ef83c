"""Whether what is found after a failure is what a store had promised."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from random import Random

from capsa.core.ids import BlockId
from capsa.errors import DiskError
from capsa.testing.store_cast import TestClock, claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.changes import Files
from capsa.testing.world.crashes import states
from capsa.testing.world.disk import SimDisk
from tests.stores.contents import INDEX
from tests.stores.model import Model, SeenBlock, Sight, sight_of
from tests.stores.operations import Life, Request, make_store


def nothing_by_luck(disk: SimDisk) -> Files:
    """What a power failure leaves that loses all it may."""
    return next(files for _, files in states(disk.disk_state, Random(0)))


async def check_now(life: Life, request: Request) -> None:
    """Compare what the store shows that is open; one that is not shows nothing.

    A segment that cannot be opened is out: what is kept of it counts as damaged, and all else as gone.
    """
    now = life.clock.now()
    with suppress(DiskError):
        missing = set(await life.store.missing(list(life.known)))
        out = {block for block in missing if not request.before.keeps(block, now)}
        out.update(await life.store.damaged())
        known = [block for block in life.known if block not in out]
        _compare(await sight_of(life.store, known, list(life.parts), now), request, now, life)


async def check(disk: SimDisk, request: Request, life: Life, rebuilt: dict[bytes, Sight]) -> None:
    """Open what a power failure left, compare, use it further, let the power fail again, and rebuild the index.

    `rebuilt` holds what was seen of rebuilt stores, by what tells their segments apart.
    """
    clock = TestClock()
    clock.time = life.clock.time
    known, parts = list(life.known), list(life.parts)
    now = clock.now()
    async with running(make_store(disk, clock)) as store:
        seen = await sight_of(store, known, parts, now)
        _compare(seen, request, now, life)
        assert await store.damaged() == []
        new = make_blocks(900, 1900, seed=1000)
        part = claim_part(claim_id(1000), new)
        await store.put(claim_id(1000), new)
        await store.claim(part)
        known, parts = [*known, *ids_of(new)], [*parts, part.digest]
        seen = await sight_of(store, known, parts, now)
        for block, data in new:
            assert seen["block", block] == SeenBlock(data, claimed=True, kept=True, long=True)
        again = nothing_by_luck(disk)
    for name in [name for name in again.names if name.startswith(INDEX)]:
        del again.names[name]
    segments = again.digest()
    if segments not in rebuilt:
        async with running(make_store(disk.after(again), clock)) as store:
            rebuilt[segments] = await sight_of(store, known, parts, now)
    _compare_rebuilt(seen, rebuilt[segments], life.known | dict(new), _spent(request, now))


def _compare(seen: Sight, request: Request, now: float, life: Life) -> None:
    """What a store shows is what it was before the request that was under way, or after it."""
    outcomes = [_excusing(seen, model, request, now, life) for model in (request.before, request.after)]
    before, after = outcomes
    if request.whole:
        assert seen in outcomes, _difference(seen, before, after)
    else:
        assert all(one in (before[key], after[key]) for key, one in seen.items()), _difference(seen, before, after)


def _excusing(seen: Sight, model: Model, request: Request, now: float, life: Life) -> Sight:
    """What a store that holds this must show; where it need not, what it shows.

    A part that is spent may be forgotten, but need not. A block that was forgotten may be back where a claim speaks
    for it, since recovery believes no discard then; with its bytes.
    """
    expected = {key: one for key, one in model.sight(life.known, life.parts, now).items() if key in seen}
    speaking = {block for digest, part in life.parts.items() if seen["part", digest] for block, _, _ in part.blocks}
    for key, one in expected.items():
        here = seen[key]
        if isinstance(one, SeenBlock) and isinstance(here, SeenBlock):
            back = one.data is None and here.claimed and BlockId(key[1]) in speaking
            lapsed = request.lapses and one == replace(here, binned=True)
            if lapsed or (back and here.data == life.known[BlockId(key[1])]):
                expected[key] = here
        elif key[1] in model.parts and model.spent(model.parts[key[1]], now) and here == model.parts[key[1]].signed:
            expected[key] = here
    return expected


def _difference(seen: Sight, before: Sight, after: Sight) -> str:
    lines = [
        f"{key[0]} {key[1].hex()[:8]}: {_brief(one)}, before {_brief(before[key])}, after {_brief(after[key])}"
        for key, one in seen.items()
        if one != before[key] or one != after[key]
    ]
    return "\n".join(["seen, and what the model holds:", *lines])


def _brief(one: SeenBlock | bytes | None) -> str:
    if not isinstance(one, SeenBlock) or one.data is None:
        return "absent" if one is None or isinstance(one, SeenBlock) else f"{len(one)} bytes"
    flags = [name for name in ("claimed", "binned", "kept", "long") if getattr(one, name)]
    return f"{len(one.data)} bytes {'+'.join(flags) or 'loose'}"


def _spent(request: Request, now: float) -> set[bytes]:
    """Parts that may be forgotten, and found again by whoever reads the segments."""
    models = (request.before, request.after)
    return {digest for model in models for digest, part in model.parts.items() if model.spent(part, now)}


def _compare_rebuilt(seen: Sight, rebuilt: Sight, known: dict[BlockId, bytes], spent: set[bytes]) -> None:
    """An index made of the segments alone says the same of all that something keeps, and serves no wrong bytes."""
    for key, one in seen.items():
        other = rebuilt[key]
        if isinstance(one, SeenBlock) and not one.kept:
            assert isinstance(other, SeenBlock)
            assert other.data in (None, known[BlockId(key[1])])
        elif key[1] not in spent:
            assert other == one, f"rebuilt, {key[0]} {key[1].hex()[:8]} is {_brief(other)} instead of {_brief(one)}"
