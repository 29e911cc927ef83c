"""The conformance suite for the adapters of targets: what every kind of target must do alike.

Each check takes a function that returns the `Bucket` for a folder of one empty location, such as `Remote.bucket`, and
raises `AssertionError` if the contract is broken. Give each check a new location:

    @pytest.mark.parametrize("check", TARGET_CHECKS, ids=lambda check: check.__name__)
    async def test_contract(check, tmp_path):
        await check(lambda folder: DirectoryBucket(tmp_path, folder))

The checks expect each change to be visible at once, so test an adapter against a server that does not lag.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, TypeAlias

from blake3 import blake3

from capsa.core.targets.layout import DESCRIPTOR, FOLDER, README_NAME
from capsa.runtime import TaskGroup, concurrently
from capsa.stores.bucket.base import Bucket, ObjectInfo
from capsa.stores.targets.directory import AbsentError

OpenBucket: TypeAlias = Callable[[str], Bucket]
"""Returns the objects below a folder of the location. The empty string stands for the location itself."""
TargetCheck: TypeAlias = Callable[[OpenBucket], Awaitable[None]]

_TARGET_FOLDER: Final = f"{FOLDER}/0123456789abcdef"
_LARGE_SIZE: Final = 3 * 1024 * 1024 + 17
"""More than the packets, windows and pipe buffers of the usual protocols, and a multiple of none of them."""


def _content(size: int, seed: int = 0) -> bytes:
    return blake3(bytes([seed])).digest(size)


async def _create(open_bucket: OpenBucket) -> Bucket:
    """Create a backup target's folder as capsa does, by writing its README file, and return the folder's bucket."""
    await open_bucket("").put(f"{_TARGET_FOLDER}/{README_NAME}", [b"readme"])
    return open_bucket(_TARGET_FOLDER)


async def _read(bucket: Bucket, name: str, start: int = 0, stop: int = 2 * _LARGE_SIZE) -> bytes | None:
    found = await bucket.get(name, start, stop)
    return None if found is None else found[0]


async def _list(bucket: Bucket, folder: str, after: str = "") -> list[tuple[str, int]]:
    """Return the names and sizes from all pages of a listing."""
    listed = list[ObjectInfo]()
    while True:
        listed += (page := await bucket.page(folder, after))
        assert len(page) <= bucket.page_size, "a page is longer than page_size"
        assert all(one.name > after for one in page), "a page repeats earlier names"
        if len(page) < bucket.page_size:
            return [(one.name, one.size) for one in listed]
        after = page[-1].name


async def check_missing_objects_are_no_error(open_bucket: OpenBucket) -> None:
    assert await _read(open_bucket(""), DESCRIPTOR) is None
    bucket = await _create(open_bucket)
    for name in ("missing", "no/such/folder"):
        assert await _read(bucket, name) is None
        await bucket.delete(name)
    assert await _list(bucket, "no/such") == []


async def check_returns_what_was_put(open_bucket: OpenBucket) -> None:
    bucket = await _create(open_bucket)
    for size in (1, 32768, 32769, _LARGE_SIZE):
        name, data = f"new/folders/{size}", _content(size)
        await bucket.put(name, [data[:7], b"", data[7:]])
        assert await _read(bucket, name) == data, f"an object of {size} bytes has changed"


async def check_ranges(open_bucket: OpenBucket) -> None:
    """A range ends with its object, and comes with the size of the whole object."""
    bucket, data = await _create(open_bucket), _content(size := 300_000)
    await bucket.put("files/a", [data])
    for start, stop in ((0, 1), (5, 270_001), (size - 1, size), (size - 10, size + 10)):
        found = await bucket.get("files/a", start, stop)
        assert found is not None
        assert (found[0], found[1].name, found[1].size) == (data[start:stop], "files/a", size), (start, stop)
    for start in (size, size + 1000):
        assert await _read(bucket, "files/a", start, start + 1) == b"", "a range behind the end must be empty"


async def check_etags_agree(open_bucket: OpenBucket) -> None:
    """A write, a read and a listing give the same etag, which may be empty. Otherwise the object counts as changed."""
    bucket = await _create(open_bucket)
    etag = await bucket.put("files/a", [b"content"])
    found, [listed] = await bucket.get("files/a", 0, 1), await bucket.page("files", "")
    assert found is not None
    assert found[1].etag == listed.etag == etag


async def check_listings(open_bucket: OpenBucket) -> None:
    """A listing is sorted, begins behind any name, and has nothing of a folder whose name merely begins alike."""
    bucket = await _create(open_bucket)
    sizes = {f"files/{number * 7 % 16}": number + 1 for number in range(16)}
    for name, size in (*sizes.items(), ("files2/a", 1), ("file/a", 1)):
        await bucket.put(name, [bytes(size)])
    for after in ("", "files/1", "files/55", "files/9"):
        assert await _list(bucket, "files", after) == sorted(one for one in sizes.items() if one[0] > after), after


async def check_requests_can_be_repeated(open_bucket: OpenBucket) -> None:
    """A request whose answer was lost is sent again, and must then neither fail nor leave a duplicate."""
    bucket = await _create(open_bucket)
    for name in ("files/a", "files/a", "files/b"):
        await bucket.put(name, [b"content"])
    assert await _list(bucket, "files") == [("files/a", 7), ("files/b", 7)]
    for _ in range(2):
        await bucket.delete("files/a")
    assert await _read(bucket, "files/a") is None
    assert await _list(bucket, "files") == [("files/b", 7)]
    await bucket.put("files/a", [b"new"])
    assert await _read(bucket, "files/a") == b"new"


async def check_an_object_can_be_replaced(open_bucket: OpenBucket) -> None:
    """A damaged descriptor is repaired by writing it again under the same name."""
    bucket = open_bucket("")
    for data in (b"a long first content", b"short", b"other"):
        await bucket.put(DESCRIPTOR, [data])
        assert await _read(bucket, DESCRIPTOR) == data


async def check_folders_are_views_of_one_location(open_bucket: OpenBucket) -> None:
    outer, inner = open_bucket(""), await _create(open_bucket)
    assert outer.location != inner.location == open_bucket(_TARGET_FOLDER).location
    await inner.put("files/a", [b"content"])
    assert await _read(inner, "files/a") == await _read(outer, f"{_TARGET_FOLDER}/files/a") == b"content"
    await outer.delete(f"{_TARGET_FOLDER}/files/a")
    assert await _read(inner, "files/a") is None
    # Only some kinds of targets can tell a missing folder from an empty one.
    with suppress(AbsentError):
        assert await _read(open_bucket(f"{FOLDER}/fedcba9876543210"), README_NAME) is None


async def check_concurrent_requests(open_bucket: OpenBucket) -> None:
    """Requests that run at once, and create the same folder, each get their own answer."""
    bucket = await _create(open_bucket)
    objects = {f"new/files/{number:02}": _content(40_000 + number, number) for number in range(32)}
    await concurrently(bucket.put(name, [data]) for name, data in objects.items())
    assert await concurrently(_read(bucket, name) for name in objects) == list(objects.values())
    await concurrently(map(bucket.delete, objects))
    assert await _list(bucket, "new/files") == []


async def check_cancelled_requests_harm_no_others(open_bucket: OpenBucket) -> None:
    """Time limits cancel requests at any point. The late answer to such a request must not reach another one."""
    bucket, large = await _create(open_bucket), _content(_LARGE_SIZE)
    await bucket.put("files/large", [large])
    for turns in (1, 3, 10, 100):
        async with TaskGroup() as group:
            reading = group.create_task(_read(bucket, "files/large"))
            writing = group.create_task(bucket.put(f"files/cancelled-{turns}", [large]))
            for _ in range(turns):
                await asyncio.sleep(0)
            reading.cancel()
            writing.cancel()
        await bucket.put(f"files/small-{turns}", [b"small"])
        assert await _read(bucket, f"files/small-{turns}") == b"small"
    assert await _read(bucket, "files/large") == large


TARGET_CHECKS: Final[tuple[TargetCheck, ...]] = (
    check_missing_objects_are_no_error,
    check_returns_what_was_put,
    check_ranges,
    check_etags_agree,
    check_listings,
    check_requests_can_be_repeated,
    check_an_object_can_be_replaced,
    check_folders_are_views_of_one_location,
    check_concurrent_requests,
    check_cancelled_requests_harm_no_others,
)
