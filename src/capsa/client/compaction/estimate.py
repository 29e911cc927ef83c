"""Update the usage statistics of packs incrementally, for `capsa du`. Compaction itself reads everything.

The stored paths are divided into *spans*, one for each leaf of the catalog. A span's name is a hash of all leaves, of
the catalog and of snapshots, that may contain its paths. So a span with a known name needs the same pieces as before.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Container, Mapping, Sequence
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct

from capsa.client.compaction.survey import PackedNeed, Series, Survey
from capsa.client.needs.walk import NeededData
from capsa.core.catalog.pages import Place
from capsa.core.catalog.scan import PathRange
from capsa.core.files.pack_usage import Footprint, SavedUse
from capsa.core.snapshots.listing import pages_of

_NAME_SIZE: Final = 16


class SpanUse(Struct, frozen=True, array_like=True):
    """The cached pack usage of the versions in one span, which is the range of paths of one catalog leaf."""

    entries: list[tuple[Series | None, int]]
    """Pairs of a series (one device's snapshots of one folder) and the number of its file versions in packs.

    None stands for the current catalog.
    """
    packs: list[SavedUse[Series]]


Spans: TypeAlias = dict[bytes, SpanUse]
"""A cache of which pack data each range of stored paths uses, keyed by a hash of the range's tree leaves."""


class IncrementalSurvey(Survey):
    """Measures pack usage by reading only the ranges of paths that have changed. Call `update` instead of `measure`."""

    async def update(self, known: Mapping[bytes, SpanUse]) -> Spans:
        """Measure the usage of packs, reusing the cached results in `known`; return the cache for the next call."""
        needed = await NeededData.open(self._link, self._contents)
        starts, names = await self._name_spans(needed)
        unread = {
            place: Survey(self._link, self._contents, self._rules, self._shape)
            for place, name in enumerate(names)
            if name not in known
        }
        remote, unstable = dict[PackedNeed, Footprint](), set[bytes]()
        async for need in self.needs(needed, _join_spans(starts, unread)):
            place = bisect_right(starts, need.version.key) - 1
            await unread[place].add(need, remote)
            if need.spans_remote_packs or await self._may_become_movable(need):
                unstable.add(names[place])
        spans = {name: _save(unread[place]) if place in unread else known[name] for place, name in enumerate(names)}
        for span in spans.values():
            self.entries.update(dict(span.entries))
            self.usage.add_saved(span.packs)
        await self._count_remote(remote)
        if needed.pages.unreadable or not self._contents.is_plain:
            return {}
        unstable.update(names[place] for place, survey in unread.items() if survey.has_unreadable)
        return {name: span for name, span in spans.items() if name not in unstable}

    async def _may_become_movable(self, need: PackedNeed) -> bool:
        """Whether compaction of a version is blocked only temporarily, by a retention period or by missing copies.

        Such a block ends without a change to the catalog, so the result must not be cached.
        """
        writer = need.series[0] if need.series else need.version.dot.device
        return need.version.retain_until > self._rules.now or (not need.durable and await self._is_own(writer))

    async def _name_spans(self, needed: NeededData) -> tuple[list[str], list[bytes]]:
        """Divide the stored paths into ranges; return each range's first path and a hash of its tree leaves."""
        contents, leaves = self._contents, list[tuple[Place, str | None, bytes]]()
        for root in contents.roots.values():
            leaves += [(leaf, None, b"") for leaf in (await contents.drive(pages_of(root)))[0]]
        starts = sorted({"", *(leaf.child.key for leaf, _, _ in leaves)})
        groups = sorted((await self._group_snapshots(needed)).items())
        for ref, leaf in needed.pages.leaves.items():
            users = [group for group, snapshots in groups if needed.pages.users[ref] & snapshots]
            (_, folder), _ = users[0]
            leaves.append((leaf, PathRange.of_folder(folder)[-1].high, ascii(users).encode()))
        marks = [[ascii(bounds).encode()] for bounds in zip(starts, [*starts[1:], None], strict=True)]
        for leaf, end_of_tree, usage in leaves:
            last = leaf.below[0] if leaf.below else end_of_tree
            end = len(starts) if last is None else bisect_right(starts, last)
            for place in range(bisect_right(starts, leaf.child.key) - 1, end):
                marks[place].append(leaf.child.page.id + usage)
        return starts, [blake3(b"".join(sorted(some))).digest(_NAME_SIZE) for some in marks]


def _join_spans(starts: Sequence[str], places: Container[int]) -> list[PathRange]:
    """Return the path ranges with the given indexes, merging adjacent ranges. `starts` has each range's first path."""
    ranges = list[PathRange]()
    for place, (start, end) in enumerate(zip(starts, [*starts[1:], None], strict=True)):
        if place in places:
            ranges.append(PathRange(ranges.pop().low if place - 1 in places else start, end))
    return ranges


def _save(survey: Survey) -> SpanUse:
    return SpanUse(list(survey.entries.items()), survey.usage.save())
