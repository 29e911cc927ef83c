"""The context of one WebDAV request: resolving its paths, and checking its preconditions and locks."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from msgspec import Struct
from starlette.requests import Request

from capsa.api.view.drive import DriveView, ExpectedVersion, expect_unchanged
from capsa.api.view.gateway_client import GatewayClient
from capsa.core.files.names import SEPARATOR
from capsa.frontends.dav.if_header import ConditionList, parse_if
from capsa.frontends.dav.locks import Lock, Locks
from capsa.frontends.dav.properties import ResourceInfo
from capsa.frontends.dav.requests import DavError, path_in, path_of
from capsa.frontends.http.conditions import Conditions, Validators
from capsa.frontends.http.strictness import joined_headers

_APPLE_AGENT: Final = re.compile(r"\b(?:WebDAVFS|WebDAVLib|Darwin|Macintosh|Mac OS X|macOS|iOS)\b")
"""Finds macOS or iOS in a `User-Agent` header. There, all Unicode forms of a name are the same file."""
_HARMLESS_METHODS: Final = ("GET", "HEAD", "PROPFIND", "UNLOCK")
"""The methods that cannot change a file, and so may name the file in any Unicode normalisation form."""


class ServerState(Struct, frozen=True):
    """The state of the WebDAV server that all requests share."""

    gateway: GatewayClient
    hosts: Collection[str]
    """The host names of reverse proxies in front of the server."""
    opened: int
    """The Unix time at which the server started. It is reported for folders that have no modification time."""
    locks: Locks


class Call:
    """One WebDAV request, with the resource that its path refers to. Call `looked_up` before using it."""

    def __init__(self, request: Request, drive: DriveView, share: ServerState) -> None:
        self.request = request
        self.drive = drive
        self.share = share
        self.path = path_of(request.scope["raw_path"])
        self._is_from_apple = bool(_APPLE_AGENT.search(request.headers.get("user-agent", "")))
        self.stored_path = ""
        self.facts: ResourceInfo | None = None
        headers = joined_headers(request)
        self.conditions = Conditions.parse(headers, reads=request.method in ("GET", "HEAD")).with_quotes()
        self._lists = parse_if(headers.get("if", ""))
        self._tokens = {one.token for each in self._lists for one in each.conditions}
        self._conditional_paths = set[str]()
        """The stored paths on which the request has preconditions. They must not change before the write commits."""

    async def looked_up(self) -> Call:
        """Look up the resource at the request's path, and return this object.

        For a request that writes, this also raises the errors of `check_name_forms`.
        """
        self.stored_path, self.facts = await self.look_up(self.path)
        # This includes DELETE: a client that cleans up after a refused upload would delete the other file.
        if self.request.method not in _HARMLESS_METHODS:
            await self.check_name_forms(self.path)
        return self

    async def check_name_forms(self, path: bytes) -> None:
        """Raise `RefusedError` if a path matches a stored name only in another Unicode normalisation form.

        The client may then mean a different file. Apple's clients are exempt, because they treat all forms as one name.
        """
        if not self._is_from_apple:
            await self.drive.check_name_forms(path)

    def exact_name(self, path: bytes) -> bytes | None:
        """Return a path's last component, or None for Apple's clients, which ignore Unicode normalisation."""
        return None if self._is_from_apple else path.rpartition(b"/")[2]

    async def look_up(self, path: bytes) -> tuple[str, ResourceInfo | None]:
        """Resolve a URL path to its stored path and the resource's metadata, which is None if nothing exists there."""
        stored_path = await self.drive.stored_path_of(path)
        item = await self.drive.find(stored_path)
        return stored_path, None if item is None else ResourceInfo.of(item, self.share.opened)

    @property
    def existing(self) -> ResourceInfo:
        """Return the metadata of the requested resource; raise a 404 error if it does not exist."""
        if self.facts is None:
            raise DavError(404, "There is no such file or folder.")
        return self.facts

    def check_readable(self, *, inside: bool) -> None:
        """Raise an error unless the access key may see the requested resource, and with `inside` read its contents."""
        self.drive.check_readable(None if self.facts is None else self.facts.item, inside=inside)

    async def check_folder_of(self, stored_path: str) -> None:
        """Raise a 409 error unless the parent folder of a stored path exists."""
        if (folder := await self.drive.find(_folder_of(stored_path))) is None or not ResourceInfo.of(
            folder, 0
        ).is_folder:
            raise DavError(409, "The parent folder does not exist.")

    # --- conditions

    async def validators(self) -> Validators | None:
        """Return the resource's ETag and modification time for conditional requests, or None if it does not exist.

        Clients can set any modification time, so a newer version may have an earlier time.
        """
        if (facts := self.facts) is None:
            return None
        has_date = self.conditions.modified_since is not None or "if-range" in self.request.headers
        version = facts.item.version if has_date else None
        is_strong = version is not None and await self.drive.has_unique_time(version)
        return Validators(facts.etag, facts.modified, is_strong, may_go_back=True)

    async def check_conditions(self) -> None:
        """Raise a 412 error unless the request's preconditions hold. The caller handles 304 Not Modified."""
        current, reads = await self.validators(), self.request.method in ("GET", "HEAD")
        holds = self.conditions.is_expected(current) if reads else self.conditions.allow_change(current)
        if self.conditions:
            self._conditional_paths.add(self.stored_path)
        if not holds or (self._lists and not await self._any_list_holds()):
            self._check_lock_not_ended(self.stored_path)
            raise DavError(412, "The file or its lock is not as this request expects.")

    async def _any_list_holds(self, only_about: str | None = None) -> bool:
        for one in self._lists:
            stored_path, facts = await self._subject_of(one)
            # Even a lock of depth 0 protects a folder's list of entries, and clients send its token without the
            # folder's URL. So the parent's locks count, too.
            locks = {lock.token for place in (stored_path, _folder_of(stored_path)) for lock in self.own_locks(place)}
            if only_about in (None, stored_path) and one.holds(locks, None if facts is None else facts.etag):
                if any(condition.etag for condition in one.conditions):
                    self._conditional_paths.add(stored_path)
                return True
        return False

    async def check_destination(self, stored_path: str) -> None:
        """Raise a 412 error if the `If` header has conditions on the destination of a copy or move, and none holds.

        For RFC 4918, a condition list that holds for the source is enough. But a client whose lock on a document has
        expired could then move its temporary file over newer work.
        """
        subjects = [await self._subject_of(one) for one in self._lists]
        if any(subject == stored_path for subject, _ in subjects) and not await self._any_list_holds(stored_path):
            self._check_lock_not_ended(stored_path)
            raise DavError(412, "The destination or its lock is not as this request expects.")

    async def _subject_of(self, one: ConditionList) -> tuple[str, ResourceInfo | None]:
        return (self.stored_path, self.facts) if one.url is None else await self.look_up(path_in(one.url))

    def expected(self, stored_path: str, facts: ResourceInfo | None) -> ExpectedVersion | None:
        """Return a check, to run at commit time, that a file is still the version that passed the preconditions.

        Returns None for a folder, or if the request has no precondition on the file.
        """
        if stored_path not in self._conditional_paths or (facts is not None and facts.is_folder):
            return None
        return expect_unchanged(None if facts is None else facts.item)

    # --- locks

    def own_locks(self, stored_path: str) -> list[Lock]:
        """Return the locks on a path that belong to this access key, and whose tokens the request has submitted."""
        principal, locks = self.drive.guard.key.id, self.share.locks.covering(stored_path)
        return [lock for lock in locks if lock.principal == principal and lock.token in self._tokens]

    def check_unlocked(self, stored_path: str, *, changes_name: bool) -> None:
        """Raise a 423 error if a path is locked and the request lacks the lock's token, and 412 if its lock has ended.

        `changes_name` means that the path is created or deleted, so the locks on its parent and its contents apply too.
        """
        locks, principal = self.share.locks, self.drive.guard.key.id
        locks.check(stored_path, principal, self._tokens, inside=changes_name)
        if changes_name:
            locks.check(_folder_of(stored_path), principal, self._tokens)
        self._check_lock_not_ended(stored_path)

    def _check_lock_not_ended(self, stored_path: str) -> None:
        """Raise a 412 error if the request relies on a lock that has ended, and has no other lock on the path.

        The `If` header may hold all the same, as with `(<token>) (Not <DAV:no-lock>)`. But the client believes that
        nobody else can have changed the file, and would overwrite newer work.
        """
        submitted = {one.token for each in self._lists for one in each.conditions if not one.negated}
        if self.share.locks.has_any_ended(submitted) and not self.own_locks(stored_path):
            raise DavError(
                412,
                "The lock of this request has ended, because it was released, it expired or the node restarted.",
                "Others may have changed the file since. Open it again, or save it under another name.",
            )


def _folder_of(stored_path: str) -> str:
    return stored_path.rpartition(SEPARATOR)[0]
