"""The client behind the gateways, which serves programs with access keys while nobody can enter a passphrase."""

from __future__ import annotations

import asyncio
import hmac
import logging
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Final, Self

from msgspec import Struct

from capsa.api.async_client import AsyncClient
from capsa.api.catalog.gaps import OnIncomplete
from capsa.api.home.connection import CommandContext
from capsa.api.home.running_node import IN_PROCESS_NODE
from capsa.api.keystore.held import UnlockedKeys
from capsa.api.keystore.unattended import open_unattended
from capsa.api.keystore.unlock import ask_unlocked_seconds, must_borrow_keys
from capsa.api.runtime import SystemClock
from capsa.api.snapshots.point_in_time import When
from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.drive import DriveView
from capsa.api.view.files import FileView
from capsa.api.view.guard import BackedUpFolders, CatalogContext, Guard
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import cors_rules_of
from capsa.api.view.uploads import Uploads
from capsa.client.batches import SharedAnswer
from capsa.client.bucket_policies import check_policies_readable
from capsa.client.encode.intake import IntakeBuffers
from capsa.client.publications.reader import SIGN
from capsa.core.access import AccessKey, Right, may_be_shared_id
from capsa.core.catalog.labels import CorsRule
from capsa.core.control.status import DescribeStanding
from capsa.core.files.exact_names import stored_form
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.files.safe_saves import SafeSaves
from capsa.core.health.readiness import EXPELLED, Unreadiness, find_unreadiness
from capsa.core.public.policy import Policy
from capsa.core.quorum.requirement import Caller
from capsa.errors import CapsaError, LockedError, UnreachableError
from capsa.suppression import log_suppressed

_UNATTENDED_SECONDS: Final = 300.0
"""How long keys unlocked from a passphrase file or the keychain are used before that source is checked again."""
_READINESS_SECONDS: Final = 4.0
"""How long a readiness check waits for the catalog. A host that takes longer counts as catching up."""

_log = logging.getLogger(__name__)


class PublicObjects(Struct, frozen=True):
    """A bucket's policy, and a read-only view of the whole bucket. The caller must keep to the policy."""

    policy: Policy
    view: ObjectView


class GatewayClient(AsyncClient):
    """A client that gives each HTTP, S3 or WebDAV request a view limited by its access key.

    Use it with `async with`.
    """

    def __init__(self, home: str | os.PathLike[str], *, on_incomplete: OnIncomplete = None) -> None:
        super().__init__(home, on_incomplete=on_incomplete)
        self.clock = SystemClock()
        self.access_keys = AccessKeys(self._root)
        self.uploads = Uploads(self._root)
        self._backed_up = BackedUpFolders(self._root)
        self._room = IntakeBuffers(DEFAULT_SHAPE)
        self._saves = SafeSaves()
        self._look = SharedAnswer(partial(self._look_now, Caller.PROGRAM))
        self._look_at_shared_keys = SharedAnswer(partial(self._look_now, Caller.SHARED_KEY))
        self._unreadiness: Unreadiness | None = None

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        self._open.link.shortcut = IN_PROCESS_NODE.get()
        self._open.link.caller = Caller.PROGRAM
        return self

    async def is_ready(self) -> bool:
        """Whether a load balancer should send requests to this host. The log says why not."""
        is_locked = has_catalog = False
        standing = await self._open.link.ask(DescribeStanding())
        if find_unreadiness(standing, is_locked=False, has_catalog=True) is None:
            try:
                async with asyncio.timeout(_READINESS_SECONDS):
                    await (await self._look_at_shared_keys()).load_shared_keys(self.access_keys)
                has_catalog = True
            except (CapsaError, TimeoutError) as error:
                log_suppressed(error, reason="The host is reported as not ready.")
                is_locked = isinstance(error, LockedError)
        unreadiness = find_unreadiness(standing, is_locked=is_locked, has_catalog=has_catalog)
        if unreadiness != self._unreadiness:
            self._unreadiness = unreadiness
            _log.warning("this host is %s", f"not ready, because {unreadiness}" if unreadiness else "ready")
        return unreadiness is None

    async def find_key(self, identifier: str) -> AccessKey | None:
        """Return the access key with this id, to authenticate a request. `files`, `objects` and `drive` check it again.

        Raises like `load_key`.
        """
        await self.load_key(identifier)
        return self.access_keys.find(identifier)

    async def load_key(self, identifier: str) -> None:
        """If no known key has this id, look for a shared key in the catalog, so that `access_keys` finds it.

        Raises `UnreachableError` if this host cannot read the shared keys now, so that the client tries another host.
        """
        if self.access_keys.find(identifier) is None and may_be_shared_id(identifier):
            with _without_reasons():
                await (await self._look_at_shared_keys()).load_shared_keys(self.access_keys, identifier)

    async def find_key_by_secret(self, secret: bytes) -> AccessKey | None:
        """Return the access key with this secret, like `find_key`; a shared key only while unlocked."""
        keys = self.access_keys
        if (key := _with_secret([*keys.all(), *keys.known_shared()], secret)) is not None:
            return key
        with _without_reasons(), suppress(LockedError):
            await (await self._look_at_shared_keys()).load_shared_keys(keys)
        return _with_secret(keys.known_shared(), secret)

    async def files(self, key: AccessKey) -> FileView:
        """Return the HTTP API's view of the files that an access key may use."""
        guard = await self._guard(key)
        if key.is_shared:
            await guard.check_current(await self._look_for_shared_key())
        else:
            await self.check_is_member()
        return FileView(self, (guard, self._look))

    async def objects(self, key: AccessKey) -> ObjectView:
        """Return the S3 view of the files that an access key may use; `LockedError` if the owner's keys are locked."""
        guard = await self._guard(key)
        sight = await (self._look_for_shared_key() if key.is_shared else self._look())
        if key.is_shared:
            await guard.check_current(sight)
        return ObjectView(guard, sight, self._look, self._room)

    async def public_objects(self, bucket: str) -> PublicObjects | None:
        """Return what a request without an access key may read in a bucket; None unless the bucket has a policy.

        Nothing is public while the owner's keys are locked. Raises `UnreachableError` if this host cannot be sure that
        it knows the current policy, by the same rule as for shared access keys.
        """
        with _without_reasons("This host cannot check what is public now."), suppress(LockedError):
            sight = await self._look_at_shared_keys()
            await check_policies_readable(sight.contents)
            reader = AccessKey("anonymous", "", "", (stored_form(bucket),), frozenset((Right.READ,)))
            view = ObjectView(
                Guard(reader, self.access_keys, self._backed_up, self.clock), sight, self._look, self._room
            )
            if (policy := await view.public_policy(bucket)) is not None:
                return PublicObjects(policy, view)
        return None

    async def drive(self, key: AccessKey) -> DriveView:
        """Return the WebDAV view for an access key. Raises `LockedError` if the owner's keys are locked."""
        return DriveView(await self.objects(key), self._saves)

    async def cors_rules(self, bucket: str) -> tuple[CorsRule, ...]:
        """Return a bucket's CORS rules. No access key is needed, because browsers send none in a preflight request."""
        return await cors_rules_of(await self._look(), bucket)

    async def check_is_member(self) -> None:
        """Raise `UnreachableError` if this host was revoked or has left. A host that has just started asks first."""
        if (await self._open.link.ask(DescribeStanding(wait=True, brief=True))).is_expelled:
            raise UnreachableError(EXPELLED, "Use another host.")

    async def _guard(self, key: AccessKey) -> Guard:
        key.check_valid(now := self.clock.now())
        await self.access_keys.note_use(key, now)
        return Guard(key, self.access_keys, self._backed_up, self.clock, self._look_at_shared_keys)

    async def _context_at(self, at: When | None, path: str) -> CommandContext:
        """Return a connection that reads the owner's files as of a given time.

        Other members' published folders are hidden, because access keys do not cover them.
        """
        connection = await super()._context_at(at, path)
        return replace(connection, view=await connection.shown()) if SIGN in path else connection

    async def _look_for_shared_key(self) -> CatalogContext:
        try:
            return await self._look_at_shared_keys()
        except LockedError:
            raise UnreachableError(
                "This host cannot check shared access keys now.", "Use another host, or unlock the keys on this host."
            ) from None

    async def _look_now(self, caller: Caller) -> CatalogContext:
        await self.check_is_member()
        connection = await self._unlocked()
        contents = await connection.contents(caller)
        if not isinstance(sight := connection.catalog.companion, CatalogContext) or sight.contents is not contents:
            sight = connection.catalog.companion = CatalogContext(connection, contents)
        return sight

    async def _open_keys(self, connection: CommandContext) -> UnlockedKeys:
        keys = await open_unattended(connection)
        if not must_borrow_keys(connection.home, None):
            return UnlockedKeys(keys)
        return UnlockedKeys(keys, bool(await ask_unlocked_seconds(connection.link)), _UNATTENDED_SECONDS)


@contextmanager
def _without_reasons(message: str = "This host cannot check shared access keys now.") -> Iterator[None]:
    """Replace any error by one that names no host and no cause, because the request is not authenticated yet."""
    try:
        yield
    except CapsaError as error:
        log_suppressed(error, reason="The client is told to use another host, and the health status has the cause.")
        raise UnreachableError(message, "Use another host.") from None


def _with_secret(keys: Iterable[AccessKey], secret: bytes) -> AccessKey | None:
    """Return the key whose secret is a bearer token, or None.

    Imported keys are left out, because their secrets may be easy to guess, or be the same for several keys.
    """
    return next((key for key in keys if not key.is_imported and hmac.compare_digest(key.secret.encode(), secret)), None)
