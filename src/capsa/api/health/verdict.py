"""Whether this owner's files are safe, as people say it, and the figures behind that."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.catalog.gaps import find_gaps
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import NodeStatus, PeerLine, UnfinishedWork, ask_peers, ask_status, ask_unfinished
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.counts import ask_copies, each_copies
from capsa.core.catalog.gaps import describe
from capsa.core.health.status import find_troubles
from capsa.core.health.verdict import FileCounts, HealthFacts, Safety, describe_health
from capsa.core.text.quantities import count_of
from capsa.core.text.times import moment

_SHARE: Final = 20
"""Counting takes one part in so many of the time, however many files there are,"""
_SHARE_SETTLED: Final = 5
"""or one part in so many when the last missing copy was made: until then, the sentence tells of missing ones,"""
_QUICK_SECONDS: Final = 0.2
"""unless it takes no longer than this."""
_PROOF_SECONDS: Final = 3600.0
"""Between questions for the copies of files that other devices stored: each makes the members read their disks."""


class Health(Struct, frozen=True):
    """How safe the files are: `safe`, `empty`, `working` (copies are missing), `risk` or `lost`, and a `sentence`.

    Of all `files`, `away` ones have a copy on another computer, `complete` ones all copies that they should have, and
    `lost` ones none; the copies of `unknown` further ones may be on computers that are off. These are None while the
    keys are locked. `missing_bytes` are still to be sent, in about `seconds_left`: None if that cannot be told.
    `keepers` are the people whose computers have copies; `answering` of `others` are there.
    """

    safety: Safety
    sentence: str
    files: int | None
    away: int | None
    complete: int | None
    lost: int | None
    unknown: int | None
    missing_bytes: int
    seconds_left: int | None
    keepers: tuple[str, ...]
    others: int
    answering: int


class FileCounter:
    """Counts a home's files by their copies, anew when something changed."""

    def __init__(self) -> None:
        self.wanted = 0
        """On how many other computers the files that lack copies are to be."""
        self._counted = FileCounts(0, 0, 0)
        self._of_others = FileCounts(0, 0, 0)
        self._marks: object = None
        self._others_marks: object = None
        self._settled = False
        self._ended = self._took = self._others_due = 0.0

    async def count(self, connection: HomeConnection, reply: NodeStatus, unfinished: UnfinishedWork) -> FileCounts:
        """Return the counts of all current files; they may be a little old where counting takes long."""
        contents, home = await connection.contents(), connection.home.node
        heads = {device: head.digest for device, head in contents.newest.items()}
        heads |= {device: root.id for device, root in contents.roots.items() if root and contents.partial}
        marks = (heads, unfinished, reply.keepers, reply.alive, tuple(line.node for line in reply.away))
        loop = asyncio.get_running_loop()
        settled = not reply.underreplicated
        share = _SHARE_SETTLED if settled and not self._settled else _SHARE
        pause = self._took * share if self._took > _QUICK_SECONDS else 0
        if marks == self._marks or (self._marks is not None and loop.time() < self._ended + pause):
            return self._counted
        began = loop.time()
        own, others, self.wanted = await _count_own(connection, contents)
        of_others = (others, {device: digest for device, digest in heads.items() if device != home}, reply.alive)
        if not others:
            self._of_others = FileCounts(0, 0, 0)
        elif of_others != self._others_marks or began >= self._others_due:
            all_answer = not reply.suspect and not reply.gone
            self._of_others = await _prove_others(connection, contents, all_answer=all_answer)
            self._others_marks, self._others_due = of_others, loop.time() + _PROOF_SECONDS
        self._counted = own + self._of_others
        self._marks, self._settled, self._ended = marks, settled, loop.time()
        self._took = self._ended - began
        return self._counted


async def _count_own(connection: HomeConnection, contents: CurrentContents) -> tuple[FileCounts, int, int]:
    """Count the files that this home stored, by its node's records.

    Return also how many other devices stored, and on how many other computers those that lack copies are to be.
    """
    link, home = connection.link, connection.home.node
    files, away, complete, lost, others, wanted = 0, 0, 0, 0, 0, 0
    here: int | None = None
    async for found in each_copies(link, contents, home=home, prove=False):
        if not found.wanted:
            others += 1
            continue
        if here is None and not found.offloaded:  # a home that lost its disk has none of its copies
            [left] = await ask_copies(link, [found.version], home=home, without={home})
            here = found.durable - left.durable
        files += 1
        away += found.durable > (0 if found.offloaded else here or 0)
        complete += not found.under_replicated
        lost += not found.durable
        if found.under_replicated:
            wanted = max(wanted, found.wanted - (not found.offloaded))
    return FileCounts(files, away, complete, lost), others, wanted


async def _prove_others(connection: HomeConnection, contents: CurrentContents, *, all_answer: bool) -> FileCounts:
    """Count the files of the owner's other devices, by what the members prove to have of them."""
    home, link = connection.home.node, connection.link
    there = [
        bool(left.durable)
        async for left in each_copies(link, contents, home=home, without={home})
        if left.version.dot.device != home
    ]
    total = [
        (left.durable > 0, not left.under_replicated)
        async for left in each_copies(link, contents, home=home)
        if left.version.dot.device != home
    ]
    whole = sum(elsewhere and all_there for elsewhere, (_, all_there) in zip(there, total, strict=True))
    if not all_answer:  # copies on computers that are off cannot be proven
        return FileCounts(whole, whole, whole, unknown=len(there) - whole)
    return FileCounts(len(there), sum(there), whole, sum(not any_left for any_left, _ in total))


async def ask_health(connection: HomeConnection, counter: FileCounter) -> Health:
    """Return how safe the files are. While the keys are locked, they are not counted."""
    reply, unfinished = await ask_status(connection.link), await ask_unfinished(connection.link)
    peers = await ask_peers(connection.link)
    counts = None
    if connection.opened is not None:
        counts = await counter.count(connection, reply, unfinished)
    now = datetime.fromtimestamp(connection.clock.now(), UTC).astimezone()
    facts = _find_facts(connection, reply, peers, counts, now, refilling=unfinished.refilling, wanted=counter.wanted)
    if gaps := await find_gaps(connection):
        facts = replace(facts, trouble=", and ".join(filter(None, (describe(gaps), facts.trouble))))
    safety, sentence = describe_health(facts, now)
    return Health(
        safety,
        sentence,
        None if counts is None else counts.files,
        None if counts is None else counts.away,
        None if counts is None else counts.complete,
        None if counts is None else counts.lost,
        None if counts is None else counts.unknown,
        reply.repair_size,
        facts.seconds_left,
        facts.keepers,
        facts.others,
        facts.answering,
    )


def _find_facts(
    connection: HomeConnection,
    reply: NodeStatus,
    peers: Sequence[PeerLine],
    counts: FileCounts | None,
    now: datetime,
    *,
    refilling: bool,
    wanted: int,
) -> HealthFacts:
    home, owner = connection.home.node, connection.home.owner
    seen = [line.seen_seconds_ago for line in peers if line.node != home and line.seen_seconds_ago >= 0]
    troubles = find_troubles(reply) if reply.admitted else ["no member has let this computer in yet"]
    if reply.damaged:
        troubles.append(f"data on this disk is damaged ({count_of(reply.damaged, 'block')})")
    if reply.missed:
        troubles.append("another computer misses data that was stored here: check the disk")
    off = [line for line in peers if line.node != home and line.state != "alive"]
    all_away = bool(off) and not reply.alive and all(line.away_until for line in off)
    return HealthFacts(
        counts=counts,
        lacking=bool(reply.underreplicated or (refilling and reply.keepers)),  # a new home looks for what it had, too
        keepers=tuple(dict.fromkeys(one.name for one in reply.keepers if one.owner != owner)),
        own_keeper=any(one.owner == owner for one in reply.keepers),
        others=reply.alive + reply.suspect + reply.gone,
        answering=reply.alive,
        heard=now - timedelta(seconds=min(seen)) if seen else None,
        seconds_left=reply.repair_seconds or None,
        full=tuple(dict.fromkeys(one.name for one in reply.refusing)),
        wanted=wanted,
        trouble=troubles[0] if troubles else "",
        away=tuple(dict.fromkeys(line.name for line in off)) if all_away else (),
        back=moment(min(line.away_until for line in off)) if all_away else None,
    )
