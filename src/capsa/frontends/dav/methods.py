"""The handlers of the WebDAV methods. Each checks permissions, the request, preconditions and locks before it acts."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from email.utils import formatdate
from functools import partial
from typing import Final
from urllib.parse import quote

from starlette.responses import PlainTextResponse, Response, StreamingResponse

from capsa.api.view.drive import expect_unchanged, properties_of
from capsa.core.files.names import is_under
from capsa.errors import ChangedError, NotFoundError, SurpriseError
from capsa.frontends.dav.call import Call
from capsa.frontends.dav.documents import parse_lock, parse_patch, parse_propfind, read_body
from capsa.frontends.dav.locks import Lock
from capsa.frontends.dav.properties import (
    BEGIN,
    END,
    LOCKS,
    XML,
    ResourceInfo,
    describe,
    describe_locks,
    describe_patch,
    document,
    etag_of,
)
from capsa.frontends.dav.requests import (
    DavError,
    UploadVerifier,
    choice_of,
    cut_off,
    destination_of,
    href_of,
    lock_timeout_of,
    mtime_of,
)
from capsa.frontends.http.routes.files import LARGE_SIZE, content_headers, content_of, send_content


async def get(call: Call) -> Response:
    call.check_readable(inside=True)
    if (facts := call.existing).is_folder:
        return PlainTextResponse("This is a folder of capsa. Open its address in a program that speaks WebDAV.\n")
    await call.check_conditions()
    current = await call.validators()
    version = facts.item.version
    assert current is not None and facts.etag is not None and version is not None
    known = {"etag": facts.etag, "last-modified": formatdate(facts.modified, usegmt=True)}
    if call.conditions.is_known(current):
        return Response(status_code=304, headers=known)
    headers = content_headers(facts.item.name.decode(errors="replace"), facts.media_type, download=False) | known
    return await send_content(call.request, facts.size, current, headers, partial(call.drive.open, version))


async def find_properties(call: Call) -> Response:
    depth = choice_of(call.request, "depth", "infinity", "0", "1")
    call.check_readable(inside=depth == "1")
    wanted = parse_propfind(await read_body(call.request))
    facts, href, locks = call.existing, href_of(call.path), call.share.locks
    if depth == "infinity" and facts.is_folder:
        raise DavError(403, "A folder is listed one level at a time.", condition="propfind-finite-depth")
    await call.check_conditions()

    def told(one: ResourceInfo, at: str) -> str:
        held = locks.covering(one.item.path) if wanted.names is None or LOCKS in wanted.names else ()
        return describe(one, at, wanted, describe_locks(held, locks.now()))

    if depth == "0" or not facts.is_folder:
        return Response(document("multistatus", told(facts, href)), 207, media_type=XML)
    # The first batch is read before the status is sent, so that an unreadable folder gets an error status.
    first = await call.drive.children(call.stored_path)

    async def pieces() -> AsyncIterator[bytes]:
        yield BEGIN + told(facts, href).encode()
        children, opened = first, call.share.opened
        while True:
            yield "".join(
                [told(ResourceInfo.of(one, opened), f"{href}/{quote(one.name)}") for one in children.items]
            ).encode()
            if children.rest is None:
                break
            # Yield to the event loop, so that a long listing does not block the node.
            await asyncio.sleep(0)
            children = await call.drive.children(call.stored_path, children.rest)
        yield END

    return StreamingResponse(pieces(), 207, media_type=XML)


async def patch_properties(call: Call) -> Response:
    await call.drive.check_write(call.stored_path, as_folder=call.facts is None or call.facts.is_folder)
    patch, facts = parse_patch(await read_body(call.request)), call.existing
    await call.check_conditions()
    call.check_unlocked(call.stored_path, changes_name=False)
    if not patch.refused and (patch.changes or patch.mtime_ns is not None):
        properties = {name: xml for name, xml in (properties_of(facts.item) | patch.changes).items() if xml is not None}
        await call.drive.describe(facts.item, patch.mtime_ns, properties)
    response = describe_patch(facts, href_of(call.path), patch.names, patch.refused)
    return Response(document("multistatus", response), 207, media_type=XML)


async def put(call: Call) -> Response:
    request, promise, mtime_ns = call.request, UploadVerifier(call.request), mtime_of(call.request)
    await call.drive.check_write(call.stored_path)
    # If the header were ignored, the part would be stored as the whole file (RFC 9110, 14.5).
    if "content-range" in request.headers:
        raise DavError(400, "A file cannot be stored in parts.")
    if request.headers.get("content-encoding", "identity").lower() != "identity":
        raise DavError(415, "The node does not unpack this Content-Encoding.")
    if call.facts is not None and call.facts.is_folder:
        raise DavError(405, "This is a folder.")
    if (promise.length or 0) >= LARGE_SIZE:
        await call.share.gateway.check_room(promise.length or 0)
    await _check_storing(call)
    answer, pieces = Response(status_code=201 if call.facts is None else 204), content_of(request, cut_off)
    expected = call.expected(call.stored_path, call.facts)
    with call.share.locks.writing(call.stored_path):
        version = await call.drive.write(
            call.stored_path,
            pieces,
            mtime_ns=mtime_ns,
            expected=expected,
            observe=promise.observe,
            finish=promise.check,
            exact_name=call.exact_name(call.path),
        )
    answer.headers["etag"] = etag_of(version.digest)
    answer.headers.update({} if mtime_ns is None else {"x-oc-mtime": "accepted"})
    return answer


async def make_folder(call: Call) -> Response:
    # This check precedes the permission check, because clients also try to create the parents of their allowed folder.
    if call.facts is not None:
        raise DavError(405, "This exists already.")
    await call.drive.check_write(call.stored_path, as_folder=True)
    if await read_body(call.request):
        raise DavError(415, "A request to make a folder can have no body.")
    await _check_storing(call)
    await call.drive.make_folder(call.stored_path, mtime_of(call.request), exact_name=call.exact_name(call.path))
    return Response(status_code=201)


async def _check_storing(call: Call) -> None:
    """Check that a request may create or overwrite its resource: the parent folder, the preconditions and the locks."""
    if call.facts is None:
        await call.check_folder_of(call.stored_path)
    await call.check_conditions()
    call.check_unlocked(call.stored_path, changes_name=call.facts is None)


async def delete(call: Call) -> Response:
    await call.drive.check_removal(call.stored_path, as_folder=call.facts is None or call.facts.is_folder)
    if (facts := call.existing).is_folder:
        choice_of(call.request, "depth", "infinity")
    await call.check_conditions()
    call.check_unlocked(call.stored_path, changes_name=True)
    async with _not_found_if_removed(call):
        await call.drive.delete(facts.item, call.expected(call.stored_path, facts))
    call.share.locks.release_under(call.stored_path)
    return Response(status_code=204)


async def copy_or_move(call: Call) -> Response:
    """Handle a WebDAV `COPY` or `MOVE` request."""
    drive, move = call.drive, call.request.method == "MOVE"
    destination = destination_of(call.request, call.share.hosts)
    target, found = await call.look_up(destination)
    call.check_readable(inside=True)
    await drive.check_write(target, as_folder=True)
    facts = call.existing
    depths = ("infinity",) if move and facts.is_folder else ("infinity", "0")
    is_shallow = choice_of(call.request, "depth", *depths) == "0" and facts.is_folder
    may_overwrite = choice_of(call.request, "overwrite", "t", "f") == "t"
    if is_under(target, call.stored_path):
        raise DavError(403, "Nothing can be copied or moved onto itself, or into itself.")
    await call.check_folder_of(target)
    await call.check_name_forms(destination)
    await call.check_conditions()
    if found is not None:
        if not may_overwrite:
            raise DavError(412, "The destination exists.")
        await call.check_destination(target)
    call.check_unlocked(target, changes_name=found is None or found.is_folder or facts.is_folder)
    if move:
        call.check_unlocked(call.stored_path, changes_name=True)
    there = None if found is None else found.item
    exact_name = call.exact_name(destination)
    if is_shallow:
        await drive.copy_empty(facts.item, target, there, exact_name=exact_name)
    else:
        expected = call.expected(target, found) if may_overwrite else expect_unchanged(None)
        async with _not_found_if_removed(call):
            await drive.carry(facts.item, target, there, move=move, expected=expected, exact_name=exact_name)
    call.share.locks.release_inside(target)
    if move:
        call.share.locks.release_under(call.stored_path)
    return Response(status_code=201 if found is None else 204)


async def lock(call: Call) -> Response:
    is_folder, locks = call.facts is not None and call.facts.is_folder, call.share.locks
    await call.drive.check_write(call.stored_path, as_folder=is_folder)
    if not (body := await read_body(call.request)):
        return await _refresh(call)
    is_exclusive, owner = parse_lock(body)
    is_deep = choice_of(call.request, "depth", "infinity", "0") == "infinity"
    await (_check_storing(call) if call.facts is None else call.check_conditions())
    new = Lock(call.stored_path, call.drive.guard.key.id, is_exclusive, is_deep, is_folder, owner)
    locks.acquire(new, lock_timeout_of(call.request))
    if call.facts is None:
        # Locking a path that does not exist creates an empty file there (RFC 4918, 7.3).
        try:
            with suppress(SurpriseError):
                await call.drive.write(
                    call.stored_path,
                    _empty_body(),
                    expected=expect_unchanged(None),
                    exact_name=call.exact_name(call.path),
                )
        except BaseException:
            locks.release(new)
            raise
    return _lock_answer(call, new, 201 if call.facts is None else 200)


async def _refresh(call: Call) -> Response:
    await call.check_conditions()
    if not (held := call.own_locks(call.stored_path)):
        raise DavError(412, "This request names no lock to refresh.", condition="lock-token-matches-request-uri")
    call.share.locks.refresh(held[-1], lock_timeout_of(call.request))
    return _lock_answer(call, held[-1], 200)


def _lock_answer(call: Call, held: Lock, status: int) -> Response:
    body = document("prop", describe_locks([held], call.share.locks.now()))
    return Response(body, status, {"lock-token": f"<{held.token}>"}, XML)


async def unlock(call: Call) -> Response:
    """Handle `UNLOCK`: release a lock, even if its file has been removed by other means."""
    if not (token := call.request.headers.get("lock-token", "").strip("<> ")):
        raise DavError(400, "This request has no Lock-Token.")
    if (held := next((one for one in call.share.locks.covering(call.stored_path) if one.token == token), None)) is None:
        raise DavError(409, "This has no lock with that token.", condition="lock-token-matches-request-uri")
    if held.principal != call.drive.guard.key.id:
        raise DavError(403, "This lock belongs to another access key.")
    call.share.locks.release(held)
    return Response(status_code=204)


METHODS: Final[dict[str, Callable[[Call], Awaitable[Response]]]] = {
    "GET": get,
    "HEAD": get,
    "PROPFIND": find_properties,
    "PROPPATCH": patch_properties,
    "PUT": put,
    "MKCOL": make_folder,
    "DELETE": delete,
    "COPY": copy_or_move,
    "MOVE": copy_or_move,
    "LOCK": lock,
    "UNLOCK": unlock,
}


@asynccontextmanager
async def _not_found_if_removed(call: Call) -> AsyncIterator[None]:
    """Turn a failure in the block into 404 if a concurrent request has removed the resource.

    Otherwise the error is raised unchanged, since it may mean that a block is lost.
    """
    try:
        yield
    except NotFoundError, ChangedError:
        if await call.drive.is_gone(call.stored_path):
            raise DavError(404, "This was moved or deleted meanwhile.") from None
        raise


async def _empty_body() -> AsyncIterator[bytes]:
    yield b""
