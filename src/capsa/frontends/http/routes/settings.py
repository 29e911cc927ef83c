"""Routes for this computer's settings, passphrase and access keys, and for the owner's number of copies."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

from capsa.api.backup.overlaps import find_shared_keys
from capsa.api.desktop.passphrase import (
    Place,
    allow_unattended,
    forbid_unattended,
    replace_passphrase,
    reset_passphrase,
)
from capsa.api.desktop.preferences import NewPreferences, Preferences, change_preferences, read_preferences
from capsa.api.health.alerts import send_test
from capsa.api.members.choices import CopyPolicy
from capsa.api.view.access_keys import AccessKeys, add_access_key, new_access_key
from capsa.api.view.public import PublicPrefix, list_public_prefixes
from capsa.api.view.shared_keys import describe_unconfirmed, list_shared_keys, remove_shared_key
from capsa.api.web.endpoint import saved_address
from capsa.core.access import AccessKey, KeyFacts, Right
from capsa.core.health.alerts import Service
from capsa.errors import CapsaError, LockedError, NotFoundError, UnreachableError, UsageError
from capsa.frontends.http.operations import Call, Confidential, Routes
from capsa.suppression import suppress_and_log

_SETTINGS: Final = "/api/v1/settings"

routes = Routes()


class CopyNumber(Struct, frozen=True):
    """A request to change the number of remote copies."""

    copies: int
    """The number of other computers on which each file is stored."""


class AlertTest(Struct, frozen=True):
    """A request to send a test notification."""

    service: Service
    """The alerting service to test."""


class NewPassphrase(Confidential, frozen=True):
    """A request to set, change or remove the passphrase."""

    new: str | None
    """The new passphrase, or null to store the keys unencrypted."""
    old: str = ""
    """The current passphrase, if the keys have one."""


class PassphraseReset(Confidential, frozen=True):
    """A request to replace a forgotten passphrase."""

    words: str
    """A text with the owner's 24 recovery words."""
    new: str
    """The new passphrase."""


class PassphraseSet(Struct, frozen=True):
    """The outcome of a change of the passphrase."""

    warning: str
    """Says that the node was started with the old passphrase, so that its backups will fail; otherwise empty."""


class Unattended(Confidential, frozen=True):
    """A request to let the node unlock the keys by itself, for scheduled backups."""

    passphrase: str
    """The passphrase that protects the keys on this computer."""
    place: Place
    """Where to save the secret with which the node unlocks the keys."""


class ProgramKeys(Struct, frozen=True):
    """The access keys for S3, WebDAV and HTTP clients, the oldest first, and what needs no key."""

    keys: tuple[KeyFacts, ...]
    public: tuple[PublicPrefix, ...] | None
    """What everybody can read through S3, or null if that cannot be looked up now."""


class WantedKey(Struct, frozen=True):
    """A request to create an access key."""

    name: str
    """A name for the access key, such as the name of the program that uses it."""
    folder: str | None
    """The folder to which the access key is limited, or null for all folders."""
    can: frozenset[Right]
    """The permissions of the access key. The permissions `lock` and `public` cannot be granted here."""


class MadeKey(KeyFacts, frozen=True):
    """A newly created access key, with its secret and the URLs of the S3 and WebDAV servers if they are enabled."""

    secret: str
    s3: str | None
    dav: str | None
    warnings: tuple[str, ...]
    """Warnings about backed-up folders that the access key can read but not write."""

    __repr__ = Confidential.__repr__


@routes.add("GET", _SETTINGS, local=True)
async def get_settings(call: Call) -> Preferences:
    """Return this computer's settings.

    `ntfy_url` and `healthcheck_url` are secrets, so responses show only their servers.
    """
    return await read_preferences(await call.connection(keys=False))


@routes.add("PATCH", _SETTINGS, local=True)
async def change_settings(call: Call, body: NewPreferences) -> Preferences:
    """Change some of this computer's settings."""
    await change_preferences(await call.connection(keys=body.name is not None), body)
    return await get_settings(call)


@routes.add("POST", f"{_SETTINGS}/alerts/test", local=True)
async def send_test_alert(call: Call, body: AlertTest) -> None:
    """Send a test to the ntfy topic, or a ping to the healthcheck URL."""
    connection = await call.connection(keys=False)
    await send_test(connection.home, body.service, connection.workers)


@routes.add("GET", f"{_SETTINGS}/copies")
async def get_copies(call: Call) -> CopyPolicy:
    """Return the number of remote copies of your files."""
    return await call.client.copies()


@routes.add("PUT", f"{_SETTINGS}/copies")
async def choose_copies(call: Call, body: CopyNumber) -> CopyPolicy:
    """Change the number of remote copies, for stored files too."""
    return await call.client.copies(body.copies)


@routes.add("PUT", f"{_SETTINGS}/passphrase", local=True)
async def set_passphrase(call: Call, body: NewPassphrase) -> PassphraseSet:
    """Set, change or remove the passphrase.

    The response has a `warning` if the node was started with the old passphrase.
    """
    return PassphraseSet(await replace_passphrase(await call.connection(keys=False), body.old, body.new))


@routes.add("POST", f"{_SETTINGS}/passphrase/reset", local=True)
async def reset_forgotten_passphrase(call: Call, body: PassphraseReset) -> PassphraseSet:
    """Set a new passphrase with the recovery words, and unlock the keys."""
    return PassphraseSet(await reset_passphrase(await call.connection(keys=False), body.words, body.new))


@routes.add("PUT", f"{_SETTINGS}/unattended", local=True)
async def let_node_unlock(call: Call, body: Unattended) -> None:
    """Allow the node to unlock your keys by itself."""
    await allow_unattended(await call.connection(keys=False), body.passphrase, body.place)


@routes.add("DELETE", f"{_SETTINGS}/unattended", local=True)
async def forbid_node_to_unlock(call: Call) -> None:
    """Withdraw the node's permission to unlock your keys by itself."""
    await forbid_unattended((await call.connection(keys=False)).home)


@routes.add("GET", f"{_SETTINGS}/keys", local=True)
async def list_program_keys(call: Call) -> ProgramKeys:
    """List the access keys, and the public objects. While your keys are locked, only the local keys are listed."""
    known = AccessKeys(call.root)
    keys, public = known.all(), None
    with suppress(LockedError):
        keys += await find_shared_keys(connection := await call.connection())
        with suppress_and_log(CapsaError, reason="The response says that it is unknown what is public."):
            public = tuple(await list_public_prefixes(connection))
    return ProgramKeys(tuple(KeyFacts.of(key, known.last_use(key)) for key in keys), public)


@routes.add("POST", f"{_SETTINGS}/keys", status=201, local=True)
async def make_program_key(call: Call, body: WantedKey) -> MadeKey:
    """Create an access key.

    If its folder overlaps a backup, the request is refused, or the response has `warnings`.
    """
    if body.can & {Right.LOCK, Right.PUBLIC}:
        raise UsageError("The permissions lock and public can be granted only on the command line.")
    if not body.can:
        raise UsageError("An access key needs at least one permission: to read, to add or to remove files.")
    # The owner's keys must be unlocked, because an access key can read files that the passphrase protects.
    connection = await call.connection()
    folders = None if body.folder is None else [body.folder]
    key = new_access_key(body.name, folders, body.can, now=connection.clock.now(), entropy=connection.entropy)
    warnings = await add_access_key(connection, key)
    s3, dav = (saved_address(call.root, frontend) or None for frontend in ("s3", "dav"))
    return MadeKey(**asdict(KeyFacts.of(key)), secret=key.secret, s3=s3, dav=dav, warnings=tuple(warnings))


@routes.add("DELETE", f"{_SETTINGS}/keys/{{name}}", local=True)
async def remove_program_key(call: Call) -> KeyFacts:
    """Remove an access key, given by its name or id.

    If a host has not confirmed the removal of a shared key, the status is 503. The key is removed nevertheless.
    """
    name = call.request.path_params["name"]
    keys, shared = AccessKeys(call.root), list[AccessKey]()
    if await asyncio.to_thread(keys.has_name, name):
        with suppress_and_log(CapsaError, reason="A local key can be removed while the catalog cannot be read."):
            shared = await list_shared_keys(await call.connection())
    with suppress(NotFoundError):
        return KeyFacts.of(await asyncio.to_thread(keys.remove, name, shared))
    removal = await remove_shared_key(await call.connection(), name)
    if removal.unconfirmed:
        raise UnreachableError(f"The access key {removal.key.name} is removed. {describe_unconfirmed(removal)}")
    return KeyFacts.of(removal.key)
