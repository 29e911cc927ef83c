"""The methods of WebDAV: each has the `judge` look at the request, and then does it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import asynccontextmanager, suppress
from email.utils import formatdate
from functools import partial
from typing import Final
from urllib.parse import quote

from blake3 import blake3
from msgspec import Struct
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response, StreamingResponse

from capsa.api.view.door import Door
from capsa.api.view.drive import DriveView, as_seen, properties_of
from capsa.api.view.tree import Item
from capsa.core.files.names import SEPARATOR
from capsa.errors import ChangedError, NotFoundError, SurpriseError
from capsa.faces.dav.judge import Judge
from capsa.faces.dav.locks import Locks
from capsa.faces.dav.properties import BEGIN, END, Facts, describe
from capsa.faces.dav.requests import (
    DavError,
    Document,
    Promise,
    destination_of,
    href_of,
    mtime_of,
    path_of,
    read_document,
)
from capsa.faces.dav.scratch import FILE_SIZE_MAX, Scratch, is_scratch
from capsa.faces.http.routes.files import LARGE_SIZE, content_headers, content_of, send_content
from capsa.faces.http.strictness import CONDITIONS


class Share(Struct, frozen=True):
    """What all requests have in common. Folders without a time of their own have that when it was `opened`."""

    door: Door
    hosts: Collection[str]
    opened: int
    locks: Locks
    scratch: Scratch


class Call:
    """One request, with what its path stands for once it was `looked_up`."""

    def __init__(self, request: Request, drive: DriveView, share: Share) -> None:
        self.request = request
        self.drive = drive
        self.share = share
        self.path = path_of(request.scope["raw_path"])
        self.key = ""
        self.facts: Facts | None = None
        self.known: dict[str, Facts | None] = {}

    async def looked_up(self) -> Call:
        """Find out what its path stands for; return this."""
        self.key, self.facts = await self.look_up(self.path)
        return self

    async def look_up(self, path: bytes) -> tuple[str, Facts | None]:
        """Return the key of a path and what it holds; for a change, the folder that it lies in becomes known, too."""
        key = await self.drive.key_of(path)
        reads = self.request.method in ("GET", "HEAD", "PROPFIND")
        for one in (key,) if reads else (key, key.rpartition(SEPARATOR)[0]):
            if (data := self.share.scratch.files.get(one)) is not None and self.drive.guard.key.reaches(one):
                self.known[one] = Facts(Item(one), False, self.share.opened, len(data), tag=blake3(data).hexdigest(16))
            else:
                item = await self.drive.find(one)
                self.known[one] = None if item is None else Facts.of(item, self.share.opened)
        return key, self.known[key]

    async def judged(self, target: str | None = None) -> tuple[Judge, Response]:
        """Return its judge, and the answer if it succeeds; raise `DAVError` if it must not."""
        document = Document() if self.request.method == "PUT" else await read_document(self.request, _cut_off())
        judge = Judge(self.share.locks, self.drive.guard.key.id, self.known)
        return judge, judge.judge(self.request, self.key, document, target)

    @property
    def item(self) -> Item:
        """Return what it is about, once it was judged to exist."""
        assert self.facts is not None
        return self.facts.item

    @property
    def is_scratch(self) -> bool:
        """Whether it is about a file that is only in memory."""
        return self.key in self.share.scratch.files

    @property
    def expected(self) -> Callable[[str | None], bool] | None:
        """Return the check that its file is still the one for which its conditions held, if it has any."""
        headers = self.request.headers
        insists = any(name in headers for name in CONDITIONS) or "[" in headers.get("if", "")
        if not insists or (self.facts and self.facts.is_folder):
            return None
        return as_seen(None if self.facts is None else self.facts.item)

    def check_readable(self, *, inside: bool) -> None:
        """Raise as `DriveView.check_readable`."""
        self.drive.check_readable(None if self.facts is None else self.facts.item, inside=inside)


async def get(call: Call) -> Response:
    call.check_readable(inside=True)
    if (facts := call.facts) is not None and facts.is_folder:
        return PlainTextResponse("This is a folder of capsa. Open its address in a program that speaks WebDAV.\n")
    await call.judged()
    assert facts is not None
    headers = content_headers(facts.item.name.decode(errors="replace"), facts.media_type, download=False)
    headers |= {"etag": f'"{facts.tag}"', "last-modified": formatdate(facts.modified, usegmt=True)}
    if (version := facts.item.version) is None:
        return Response(call.share.scratch.files.get(call.key, b""), headers=headers)
    return await send_content(call.request, facts.size, headers, partial(call.drive.open, version))


async def find_properties(call: Call) -> Response:
    inside = call.request.headers.get("depth") == "1"
    call.check_readable(inside=inside)
    judge, _ = await call.judged()
    facts, href = call.facts, href_of(call.path)
    assert facts is not None

    def told(one: Facts, at: str) -> str:
        return describe(one, at, judge.wanted, judge.locks_on(one))

    if not (inside and facts.is_folder):
        return Response(BEGIN + told(facts, href).encode() + END, 207, media_type="application/xml; charset=utf-8")
    first = await call.drive.children(call.key)  # before the status: a folder that cannot be read is an error

    async def pieces() -> AsyncIterator[bytes]:
        yield BEGIN + told(facts, href).encode()
        children, opened = first, call.share.opened
        while True:
            yield "".join([told(Facts.of(one, opened), f"{href}/{quote(one.name)}") for one in children.items]).encode()
            if children.rest is None:
                break
            await asyncio.sleep(0)  # the node has other things to do
            children = await call.drive.children(call.key, children.rest)
        yield END

    return StreamingResponse(pieces(), 207, media_type="application/xml; charset=utf-8")


async def patch_properties(call: Call) -> Response:
    await call.drive.check_write(call.key, as_folder=call.facts is None or call.facts.is_folder)
    judge, answer = await call.judged()
    if (judge.changes or judge.mtime_ns is not None) and not call.is_scratch:
        properties = {name: xml for name, xml in (properties_of(call.item) | judge.changes).items() if xml is not None}
        await call.drive.describe(call.item, judge.mtime_ns, properties)
    return answer


async def put(call: Call) -> Response:
    request, promise, mtime_ns = call.request, Promise(call.request), mtime_of(call.request)
    await call.drive.check_write(call.key)
    judge, answer = await call.judged()
    pieces = content_of(request, _cut_off())
    if is_scratch(call.key):
        data = bytearray()
        async for piece in pieces:
            data += piece if len(data) <= FILE_SIZE_MAX else b""
        call.share.scratch.keep(call.key, bytes(data) if len(data) <= FILE_SIZE_MAX else b"")
        return answer
    if (promise.length or 0) >= LARGE_SIZE:
        await call.share.door.check_room(promise.length or 0)
    with judge.writing(call.key):
        version = await call.drive.write(
            call.key, pieces, mtime_ns=mtime_ns, expected=call.expected, observe=promise.observe, finish=promise.check
        )
    answer.headers["etag"] = f'"{Facts.of(Item(call.key, version), 0).tag}"'
    answer.headers.update({} if mtime_ns is None else {"x-oc-mtime": "accepted"})
    return answer


async def make_folder(call: Call) -> Response:
    if call.facts is None:  # else the answer is 405, also outside the key's folder: programs make each on their way
        await call.drive.check_write(call.key, as_folder=True)
    _, answer = await call.judged()
    await call.drive.make_folder(call.key, mtime_of(call.request))
    return answer


async def delete(call: Call) -> Response:
    await call.drive.check_removal(call.key, as_folder=call.facts is None or call.facts.is_folder)
    judge, answer = await call.judged()
    judge.check_unlocked(call.key)
    if (stored := await call.drive.find(call.key) if call.is_scratch else call.item) is not None:
        async with _unless_gone(call):
            await call.drive.delete(stored, None if call.is_scratch else call.expected)
    _forget(call.share, call.key)
    return answer


async def carry(call: Call) -> Response:
    """Copy or move."""
    headers, drive, move = call.request.headers, call.drive, call.request.method == "MOVE"
    target, found = await call.look_up(destination_of(call.request, call.share.hosts))
    call.check_readable(inside=True)
    await drive.check_write(target, as_folder=True)
    await call.judged(target)
    there = None if found is None or target in call.share.scratch.files else found.item
    if call.is_scratch:
        if not is_scratch(target):
            raise DavError(403, "A .DS_Store is not stored, and so cannot get another name.")
        call.share.scratch.keep(target, call.share.scratch.files.get(call.key, b""))
    elif call.facts and call.facts.is_folder and headers.get("depth") == "0":
        await drive.copy_empty(call.item, target, there)
    else:
        expected = as_seen(None) if headers.get("overwrite", "T").upper() == "F" else None
        async with _unless_gone(call):
            await drive.carry(call.item, target, there, move=move, expected=expected)
        call.share.scratch.files.pop(target, None)
    if move:
        _forget(call.share, call.key)
    return Response(status_code=201 if found is None else 204)


async def lock(call: Call) -> Response:
    await call.drive.check_write(call.key, as_folder=call.facts is not None and call.facts.is_folder)
    _, answer = await call.judged()
    if call.facts is None and is_scratch(call.key):
        call.share.scratch.keep(call.key, b"")
    elif call.facts is None:  # RFC 4918, 7.3: the name is reserved by an empty file
        try:
            with suppress(SurpriseError):
                await call.drive.write(call.key, _nothing(), expected=as_seen(None))
        except BaseException:
            call.share.locks.release(answer.headers["lock-token"].strip("<>"))
            raise
    return answer


async def unlock(call: Call) -> Response:
    if call.facts is None:  # it may have been removed in another way
        call.known[call.key] = Facts(Item(call.key), is_folder=False, modified=0)
    return (await call.judged())[1]


METHODS: Final[dict[str, Callable[[Call], Awaitable[Response]]]] = {
    "GET": get,
    "HEAD": get,
    "PROPFIND": find_properties,
    "PROPPATCH": patch_properties,
    "PUT": put,
    "MKCOL": make_folder,
    "DELETE": delete,
    "COPY": carry,
    "MOVE": carry,
    "LOCK": lock,
    "UNLOCK": unlock,
}


@asynccontextmanager
async def _unless_gone(call: Call) -> AsyncIterator[None]:
    """Answer 404 if another request was faster to remove its item; else a block is lost."""
    try:
        yield
    except (NotFoundError, ChangedError):
        if await call.drive.is_gone(call.key):
            raise DavError(404, "This was moved or deleted meanwhile.") from None
        raise


def _forget(share: Share, key: str) -> None:
    """End what was kept in memory for a key that is gone."""
    share.locks.release_under(key)
    for one in [one for one in share.scratch.files if f"{one}/".startswith(f"{key}/")]:
        del share.scratch.files[one]


def _cut_off() -> DavError:
    return DavError(400, "The request was cut off, and nothing was stored.")


async def _nothing() -> AsyncIterator[bytes]:
    yield b""
