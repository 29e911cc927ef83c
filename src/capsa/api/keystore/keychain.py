"""An owner's keys in the system's keychain, if the owner agreed: the Secret Service, Keychain or Credential Manager.

The package `keyring` knows other places, too, some of which are plain files: these are never used.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, Protocol, TypeAlias

from capsa.advice import at_terminal
from capsa.api.home.folder import DataDirectory
from capsa.core.ids import format_id, from_base32, to_base32
from capsa.core.keystore.key_file import OpenKeystore
from capsa.errors import CapsaError, RefusedError
from capsa.installation import how_to_add
from capsa.platform.desktop import is_keychain_unlocked, open_keychain
from capsa.suppression import log_suppressed

_SERVICE: Final = "capsa"


class Keychain(Protocol):
    """The interface of the operating system's password store, as the package `keyring` provides it."""

    def get_password(self, service: str, username: str) -> str | None: ...
    def set_password(self, service: str, username: str, password: str) -> None: ...
    def delete_password(self, service: str, username: str) -> None: ...


FindKeychain: TypeAlias = Callable[[], Keychain]


def system_keychain() -> Keychain:
    """Return the system's keychain; `RefusedError` if there is none."""
    try:
        keychain: Keychain = open_keychain()
    except ImportError:
        raise RefusedError("The keychain needs the package keyring.", how_to_add("keychain")) from None
    except Exception as error:  # noqa: BLE001 - each keychain library raises its own exception types
        raise RefusedError(
            f"This session has no keychain: {error}.",
            at_terminal("Log in at the desktop, or unlock without --keychain."),
        ) from None
    return keychain


def remember_keys(home: DataDirectory, entropy: bytes, find: FindKeychain = system_keychain) -> None:
    """Put the owner's keys into the keychain, which may ask to be unlocked."""
    with _as_refusal():
        find().set_password(_SERVICE, format_id(home.node), to_base32(entropy))


def forget_keys(home: DataDirectory, find: FindKeychain = system_keychain) -> None:
    """Remove the owner's keys from the keychain; a repeat does nothing."""
    with _as_refusal():
        keychain = find()
        if keychain.get_password(_SERVICE, format_id(home.node)) is not None:
            keychain.delete_password(_SERVICE, format_id(home.node))


def recall_keys(home: DataDirectory, find: FindKeychain = system_keychain) -> bytes | None:
    """Return the owner's master secret from the keychain, without prompting; None if it is absent or locked."""
    try:
        with _as_refusal():
            if find is system_keychain and not is_keychain_unlocked():
                return None
            kept = find().get_password(_SERVICE, format_id(home.node))
            return None if kept is None else OpenKeystore(from_base32(kept)).reveal(home.owner)
    except CapsaError as error:
        log_suppressed(error, reason="The keys stay locked unless another source unlocks them.")
        return None


@contextmanager
def _as_refusal() -> Iterator[None]:
    """Raise what goes wrong in the libraries as a `RefusedError`."""
    try:
        yield
    except CapsaError:
        raise
    except Exception as error:  # noqa: BLE001 - each keychain library raises its own exception types
        raise RefusedError(f"The keychain refused: {type(error).__name__}.", "Unlock it, then try again.") from None
