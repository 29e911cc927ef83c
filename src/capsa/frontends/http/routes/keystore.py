"""Routes that unlock the owner's passphrase-protected keys for a limited time, and lock them again."""

from __future__ import annotations

from msgspec import Struct, field

from capsa.api.results import KeysState
from capsa.frontends.http.operations import Call, Routes

routes = Routes()


class Unlock(Struct, frozen=True):
    """A request to unlock the owner's keys."""

    passphrase: str
    """The passphrase that protects the keys on this computer."""
    time: str = field(default="8h", name="for")
    """How long the keys stay unlocked."""

    def __repr__(self) -> str:
        return f"Unlock(time={self.time!r})"


@routes.add("GET", "/api/v1/keys")
async def look(call: Call) -> KeysState:
    """Return whether your keys are unlocked."""
    return await call.client.keys()


@routes.add("POST", "/api/v1/unlock")
async def unlock(call: Call, body: Unlock) -> KeysState:
    """Unlock the keys for a while.

    With a wrong passphrase, the answer is 423.
    """
    return await call.client.unlock(body.passphrase, time=body.time)


@routes.add("POST", "/api/v1/lock")
async def lock(call: Call) -> KeysState:
    """Lock the keys."""
    await call.client.lock()
    return await call.client.keys()
