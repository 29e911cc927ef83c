"""The owner's keys, where they have a passphrase: whether they are open, opening them for a while, and locking them."""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field

from capsa.api.results import KeysState
from capsa.faces.http.operations import Call, Operation


class Unlock(Struct, frozen=True):
    """The passphrase, and for how long the keys are to stay open."""

    passphrase: str
    time: str = field(default="8h", name="for")

    def __repr__(self) -> str:
        return f"Unlock(time={self.time!r})"


async def look(call: Call) -> KeysState:
    """Return how the keys are."""
    return await call.client.keys()


async def unlock(call: Call) -> KeysState:
    """Open the keys for a while; with a wrong passphrase, the answer is 423."""
    return await call.client.unlock(call.body.passphrase, time=call.body.time)


async def lock(call: Call) -> KeysState:
    """Forget the keys."""
    await call.client.lock()
    return await call.client.keys()


OPERATIONS: Final = (
    Operation("GET", "/api/v1/keys", "Tell whether the keys are open.", look, returns=KeysState),
    Operation("POST", "/api/v1/unlock", "Unlock the keys for a while.", unlock, takes=Unlock, returns=KeysState),
    Operation("POST", "/api/v1/lock", "Lock the keys.", lock, returns=KeysState),
)
