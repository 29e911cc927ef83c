"""Handle the request that previews what emptying a target's bin would delete."""

from __future__ import annotations

from bisect import bisect_right

from capsa.core.control.target_bins import DescribeTargetBin, TargetBin
from capsa.core.messages import LIST_MAX
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.targets.collection import BinContents, Hindrance
from capsa.node.targets.keeper import TargetKeeper


class TargetBinHandlers:
    """Answers a command's requests to preview what emptying a backup target's bin (trash) would delete.

    The bin is examined once, and the result is returned in paginated replies.
    """

    def __init__(self, keeper: TargetKeeper) -> None:
        self._keeper = keeper
        self._unfinished: dict[str, BinContents] = {}
        """The results whose last page has not been asked for yet, by the ids of their targets."""
        self.handlers: Handlers = {DescribeTargetBin: self._describe}

    async def _describe(self, session: Session, message: DescribeTargetBin, payload: memoryview) -> Answer:
        found = self._unfinished.pop(message.id, None)
        if found is None or not message.after:
            connection = self._keeper.connection(message.id)
            async with connection.write_lock:
                await connection.locate()
                found = await self._keeper.collector.examine_bin(connection)
        start = bisect_right(found.claims, message.after)
        claims, is_last = tuple(found.claims[start : start + LIST_MAX]), start + LIST_MAX >= len(found.claims)
        if not is_last:
            self._unfinished[message.id] = found
        only_there = tuple(index for index, claim in enumerate(claims) if claim in found.only_there)
        last = b"" if is_last else claims[-1]
        hindrance = found.hindrance or Hindrance("")
        return TargetBin(
            hindrance.reason, found.size, found.retained, claims, only_there, last, str(hindrance.advice)
        ), ()
