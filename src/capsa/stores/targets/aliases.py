"""Tell a second name of a target's folder, such as an alias of its server, from a copy of that folder."""

from __future__ import annotations

from capsa.core.targets.layout import PROBE
from capsa.errors import CapsaError
from capsa.stores.bucket.requests import Requests
from capsa.suppression import suppress_and_log


async def is_same_folder(original: Requests, other: Requests, token: bytes) -> bool:
    """Whether a file that is written to a target's folder appears in another one; False if that cannot be tried.

    Names and addresses cannot decide this, because tunnels, shares and rclone's remotes hide where they lead. `token`
    must be random. Nothing is written to `other`, which may be a copy that its owner wants to keep unchanged.
    """
    is_same, name = False, f"{PROBE}{token.hex()}"
    with suppress_and_log(CapsaError, reason="Without a proof, the other place counts as a copy."):
        try:
            await original.put(name, [token])
            # A mirror of the folder would get the file too, if it were given time.
            found = await other.get_once(name, 0, len(token))
            is_same = found is not None and found[0] == token
        finally:
            await original.delete(name)
    return is_same
