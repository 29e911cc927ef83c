"""List, read and replace the objects in which a bucket stores the membership and the catalog heads.

`capsa.core.bucket.network_state` defines their format.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from capsa.core.bucket.network_state import (
    FOLDER,
    SIZE_MAX,
    NetworkState,
    NetworkStateName,
    open_network_state,
    parse_names,
    seal_network_state,
)
from capsa.errors import IntegrityError
from capsa.stores.bucket.base import BucketError, ObjectInfo
from capsa.stores.bucket.requests import Requests

_LISTED_MAX: Final = 100_000


async def list_network_states(requests: Requests) -> dict[NetworkStateName, int]:
    """Return the name and size of each object in which a bucket saves membership and catalog heads, oldest first.

    There are several only if a deletion failed.
    """
    sizes, page = dict[str, int](), list[ObjectInfo]()
    while len(sizes) < _LISTED_MAX and (page := await requests.page(FOLDER, page)):
        sizes.update((one.name, one.size) for one in page)
    return {name: sizes[str(name)] for name in parse_names(sizes)}


async def read_network_state(requests: Requests, secrets: Sequence[bytes]) -> NetworkState:
    """Download and decrypt a bucket's newest intact copy of the network's membership and catalog heads.

    Raises `RefusedError` if none of the network `secrets` fits, and `IntegrityError` if no copy is intact.
    """
    for name, size in reversed((await list_network_states(requests)).items()):
        if 0 < size <= SIZE_MAX and (found := await requests.get(str(name), 0, size)):
            with suppress(IntegrityError):
                return open_network_state(found[0], secrets, name)
    raise IntegrityError("The list of members in this bucket is damaged.", "Recover from a member, or another store.")


async def replace_network_states(
    requests: Requests, older: Sequence[NetworkStateName], state: NetworkState, secrets: Sequence[bytes], key: bytes
) -> None:
    """Save the network's membership and catalog heads in a bucket, and only then delete the `older` copies.

    `key` is a random encryption key. Any of the network `secrets` can decrypt the new object.
    """
    name = NetworkStateName(older[-1].number + 1 if older else 1, state.fingerprint(secrets))
    data = seal_network_state(state, secrets, name, key)
    await requests.put(str(name), [data])
    # Failures are ignored, so that an access key without permission to delete can still store data.
    with suppress(BucketError):
        for one in older:
            await requests.delete(str(one))
