"""Programs that send their requests to any host, as through a load balancer, and record what they are told."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Final

from capsa.api.files.remove import remove
from capsa.api.home.connection import CommandContext
from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.guard import BackedUpFolders, CatalogContext, Guard
from capsa.api.view.objects import Condition, ObjectView
from capsa.api.view.uploads import Uploads
from capsa.client.encode.intake import IntakeBuffers
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.access import LOCAL_ID_PREFIX, AccessKey, Right
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import NO_LABELS, Labels
from capsa.core.files.names import NotStoredError
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.quorum.requirement import Caller
from capsa.core.uploads import NoUploadError, Part, Upload
from capsa.errors import CapsaError, LostConnectionError, SurpriseError
from capsa.runtime import loop_time
from capsa.testing.linearizability import ABSENT, ANY, Answer, Request, find_impossible
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import Content

BUCKET: Final = "quorum"
_KEY: Final = AccessKey("app", LOCAL_ID_PREFIX + "APP", "secret", (BUCKET,), frozenset(Right))
_FIRST_PART_SIZE: Final = 70_000
_SHOWN_MAX: Final = 12
_PAUSE_SECONDS: Final = 0.0001
"""The time between two requests of a program. Without it, they would count as concurrent, and could have any order."""

type Value = int | None
"""The size of an object, which no two writes share; `ABSENT` if there is no such object."""


class Programs:
    """Sends single requests, and checks in the end that each name has behaved like one register."""

    def __init__(self, servers: Servers, done: Counter[str], key: AccessKey = _KEY) -> None:
        self._key = key
        self._servers = servers
        self._done = done
        self._rng = servers.world.rng
        self._sizes = count(1)
        self._histories = defaultdict[str, list[Request]](list)

    def check(self) -> None:
        """Raise a `ViolationError` if an answer was wrong."""
        for name, history in self._histories.items():
            if (wrong := find_impossible(history)) is not None:
                before = [one for one in history if one.began <= wrong.ended][-_SHOWN_MAX:]
                violated(Invariant.ONE_REGISTER, "\n  ".join((f"{name}: {wrong}, after", *map(str, before))))

    async def read(self, home: str, name: str) -> Request | None:
        """Read an object, and return the request if it was answered."""

        async def look(view: ObjectView) -> tuple[Value]:
            current = (await view.sight.contents.look_up(name)).current
            return (_value_of(current),)

        began, outcome = loop_time(), await self.ask(home, look)
        if not isinstance(outcome, tuple):
            return None
        return await self._record(name, Request(began, loop_time(), expects=outcome[0], note=home))

    async def write(self, home: str, name: str, expects: object = ANY) -> Request:
        """Store an object as S3 does, if it has the expected value."""
        data = self.new_content()

        async def work(view: ObjectView) -> None:
            condition = _condition(name, expects)
            await view.write(name, in_one_piece(data), lambda _: None, lambda: NO_LABELS, condition=condition)

        return await self.change(home, name, work, expects, len(data))

    async def delete(self, home: str, name: str, expects: object = ANY) -> Request:
        """Delete an object as S3 does, if it has the expected value."""
        condition = _condition(name, expects)
        return await self.change(home, name, lambda view: view.delete(name, None, condition), expects, ABSENT)

    async def upload(self, choose_host: Callable[[], str], name: str) -> None:
        """Store an object by a multipart upload, each of whose requests goes to the host that `choose_host` returns."""
        contents = [self._rng.randbytes(_FIRST_PART_SIZE), self.new_content()]
        begun = await self.ask(choose_host(), lambda view: Uploads().begin(view, name, (), 0, None))
        if not isinstance(begun, Upload):
            return

        async def find(view: ObjectView) -> Upload:
            try:
                return await Uploads().find(view, name, begun.id)
            except NoUploadError:
                violated(Invariant.READS_BACK, "a host does not know an unfinished upload")

        async def add_part(number: int, view: ObjectView) -> Part:
            pieces = in_one_piece(contents[number - 1])
            return await Uploads().add_part(view, await find(view), number, pieces, len, Labels)

        async def complete(view: ObjectView) -> None:
            if await Uploads().parts(view, upload := await find(view)) != parts:
                violated(Invariant.READS_BACK, "a host does not list the acknowledged parts of an upload")
            try:
                await Uploads().complete(view, upload, parts, NO_LABELS, None)
            except NoUploadError:
                violated(Invariant.READS_BACK, "an acknowledged part of an upload is lost")

        parts = list[Part]()
        for number in (1, 2):
            if not isinstance(part := await self.ask(choose_host(), partial(add_part, number)), Part):
                return
            parts.append(part)
        request = await self.change(choose_host(), name, complete, ANY, sum(map(len, contents)))
        self._done[f"upload: {request.answer.name.lower()}"] += 1

    async def put(self, home: str, name: str) -> Request:
        """Store a file as the command does."""
        data = self.new_content()

        async def work(view: ObjectView) -> None:
            files, job = view.sight.connection.files(), Job(name, partial(Content, data), len(data))
            files.catalog.needs_holder = True
            [stored] = [one async for one in files.put([job], PutOptions(new_version=True, needs_holder=True))]
            if stored.error is not None:
                raise stored.error

        return await self.change(home, name, work, ANY, len(data))

    async def remove(self, home: str, name: str) -> Request:
        """Remove a file as the command does. A missing file counts as removed."""

        async def work(view: ObjectView) -> None:
            with suppress(NotStoredError):
                await remove(view.sight.connection, name, version=None, recursive=False, expected=None)

        return await self.change(home, name, work, ANY, ABSENT)

    def new_content(self) -> bytes:
        """Return content of a size that no other write has."""
        return self._rng.randbytes(next(self._sizes))

    async def change(
        self, home: str, name: str, work: Callable[[ObjectView], Awaitable[object]], expects: object, stores: Value
    ) -> Request:
        """Run a request that stores a value under a name, and record its answer."""

        async def finish(view: ObjectView) -> Answer:
            await work(view)
            return Answer.DONE

        began, is_running = loop_time(), self._servers.host(home).running
        match await self.ask(home, finish):
            case Answer.DONE:
                answer = Answer.DONE
            case SurpriseError():
                answer = Answer.REFUSED
            case None | LostConnectionError() if is_running:
                answer = Answer.NONE
            case _:
                answer = Answer.FAILED
        self._done[f"{'plain' if expects is ANY else 'conditional'} change: {answer.name.lower()}"] += 1
        return await self._record(name, Request(began, loop_time(), expects, stores, answer, home))

    async def _record(self, name: str, request: Request) -> Request:
        self._histories[name].append(request)
        await asyncio.sleep(_PAUSE_SECONDS)
        return request

    async def ask[T](self, home: str, work: Callable[[ObjectView], Awaitable[T]]) -> T | CapsaError | None:
        """Run a program's request on a host; return its result, its error, or None if no answer came."""

        async def main(connection: CommandContext) -> T:
            async def look() -> CatalogContext:
                return CatalogContext(connection, await connection.contents())

            connection.link.caller, root = Caller.PROGRAM, connection.home.root
            if (keys := AccessKeys(root)).find(self._key.id) is None:
                keys.add(self._key)
            guard = Guard(self._key, keys, BackedUpFolders(root), connection.clock)
            try:
                return await work(ObjectView(guard, await look(), look, IntakeBuffers(DEFAULT_SHAPE)))
            finally:
                await connection.commits.close()

        return await self._servers.try_command(home, main)


async def in_one_piece(data: bytes) -> AsyncIterator[bytes]:
    """Yield the body of a request."""
    yield data


def _value_of(version: VersionEntry | None) -> Value:
    return ABSENT if version is None else version.size


def _condition(name: str, expects: object) -> Condition | None:
    def check(current: VersionEntry | None) -> None:
        if _value_of(current) != expects:
            raise SurpriseError(name)

    return None if expects is ANY else check
