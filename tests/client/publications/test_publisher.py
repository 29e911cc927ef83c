"""Folders that members publish: others read them as they are now, in proportion to what changed, and nothing else."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsa.client.catalog.contents import CatalogView
from capsa.client.gaps import GapLog
from capsa.client.link import ControlClient
from capsa.client.listings.publications import read_publications
from capsa.client.publications.publisher import Publisher
from capsa.client.publications.reader import OthersContents, PublishingMember, find_folder, path_of
from capsa.client.scan.jobs import PutOptions
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.pages import Kind
from capsa.core.ids import BlockId, ClaimId, NodeId, OwnerId, format_id
from capsa.core.publications import Folder, Mark, Published, combine
from capsa.core.snapshots.listing import LISTING, ListingWriter, pages_of
from capsa.errors import FormatError, NotFoundError, UnreachableError, UsageError
from tests.client.snapshots.archives import Notes
from tests.node.network import Client, Network, job_of, live, noise, until, write


class Library:
    """What Ann publishes, from one of her homes."""

    def __init__(self, client: Client, folder: Path) -> None:
        self.client = client
        self._folder = folder
        self.publisher = Publisher(client.files.recorder, Notes())

    async def put(self, path: str, size: int = 2000) -> None:
        await self.client.put(write(self._folder / "source", noise(size, path)), path)

    async def remove(self, path: str) -> None:
        [removed] = [one async for one in self.client.files.remover.remove([path])]
        assert removed.error is None

    async def claims(self) -> set[ClaimId]:
        """Return the claims on pages of listings."""
        return set(await self.publisher.claims())

    async def pages(self) -> tuple[set[ClaimId], set[ClaimId]]:
        """Return the claims on the leaves of the one published listing, and those on all its pages."""
        [folder] = (await self.publisher.published()).folders
        leaves, pages = await CatalogView(self.client.link, {LISTING: folder.listing}).drive(pages_of(folder.listing))
        return {leaf.child.page.claim for leaf in leaves}, {page.claim for page in pages.values()}


async def seen(network: Network, client: Client, path: str, owner: str = "ann") -> OthersContents:
    """What a member finds at a path."""
    owner_id = network.owner(owner).owner
    values = [one for one in await read_publications(client.link, network.home(owner).network) if one.owner == owner_id]
    member = PublishingMember(owner_id, owner.title(), combine(values))
    found = find_folder(path, [member], {owner_id: owner.title()})
    return OthersContents(client.link, found.folder.listing, found.folder.key, found.path)


async def keys(network: Network, client: Client, path: str) -> list[str]:
    return [view.path async for view in (await seen(network, client, path)).scan()]


@pytest.mark.gate
async def test_members_read_a_published_folder_and_its_later_versions_until_it_is_unpublished(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo") as network, network.client("ben") as ben:
        async with network.client("ann") as client:
            ann = Library(client, tmp_path)
            for path in ("media/films/sea", "media/films-b/no", "media/films/old/one", "letters/to-ben"):
                await ann.put(path)
            await ann.publisher.publish("media/films", "films")

            async def shows(*expected: str) -> None:
                async def there() -> bool:
                    return await keys(network, ben, "@ann/films") == [f"@ann/films/{path}" for path in expected]

                await until(there)

            await shows("old/one", "sea")
            await ann.put("media/films/new")
            await ann.remove("media/films/old/one")
            await ann.publisher.renew()
            await shows("new", "sea")
            assert len(await ann.claims()) == 1
            await ann.publisher.renew()
            assert (await ann.publisher.published()).next_number == 3
        await network.down("ann")
        view = await (await seen(network, ben, "@Ann/films")).look_up("@Ann/films/new")
        assert view.current is not None
        cap = Cap(view.current.root, view.current.root_key)
        await ben.reader.fetch_to(cap, await ben.reader.open(cap), tmp_path / "got")
        assert (tmp_path / "got").read_bytes() == noise(2000, "media/films/new")
        await network.up("ann")
        await network.acquainted("ann", "ben")
        async with network.client("ann") as client:
            ann = Library(client, tmp_path)
            await ann.publisher.unpublish("films")
            assert not await ann.claims()
            with pytest.raises(NotFoundError):
                await ann.publisher.unpublish("films")
        with pytest.raises(NotFoundError):
            await seen(network, ben, "@ann/films")


@pytest.mark.gate
async def test_a_renewal_writes_only_the_pages_around_what_changed(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as client:
        ann = Library(client, tmp_path)
        jobs = [job_of(write(tmp_path / f"{number:04}", b"%d" % number), f"films/{number:04}") for number in range(900)]
        assert not any([one.error async for one in client.files.put(jobs, PutOptions())])
        await ann.publisher.publish("films", "films")
        before, _ = await ann.pages()
        await ann.put("films/0450b")
        await ann.publisher.renew()
        after, all_pages = await ann.pages()
        # Keys say where leaves end. Inner pages end where the ids of blocks say so, and those differ from run to run.
        assert len(before) == len(after) > 4 and len(after - before) == 1
        assert await ann.claims() == all_pages
        assert len(await keys(network, client, "@ann/films")) == 901


@pytest.mark.gate
async def test_a_listing_that_cannot_be_read_now_stays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as client:
        ann = Library(client, tmp_path)
        for path in ("films", "books"):
            await ann.put(f"{path}/one")
            await ann.publisher.publish(path, path)
        books, _ = (await ann.publisher.published()).folders
        fetch = client.link.fetch

        async def fetch_others(block: BlockId, **how: Any) -> memoryview:
            if books.listing is not None and block == books.listing.id:
                raise UnreachableError("No node that answers has it.")
            return await fetch(block, **how)

        with monkeypatch.context() as away:
            away.setattr(client.link, "fetch", fetch_others)
            await ann.publisher.unpublish("films")
        assert books.listing is not None and books.listing.claim in await ann.claims()


def entry(path: str) -> VersionEntry:
    device = NodeId(bytes(32))
    return VersionEntry(
        *(path, Dot(device, 1, 0), 1, Kind.FILE, 1, "text/plain", 0, BlockId(bytes(32)), bytes(32), ClaimId(bytes(16))),
        *(bytes(32), 1, 0, 0),
    )


@pytest.mark.parametrize("path", ["letters/secret", "filmsb/x", "film"])
async def test_a_listing_with_files_from_elsewhere_is_refused(path: str) -> None:
    """Its owner may have made it by hand: what it names would be taken for something else."""
    writer = ListingWriter(bytes(32), lambda: ClaimId(bytes(16)), {})
    writer.add(entry(path))
    root = writer.finish()
    blocks = {page.id: memoryview(page.block) for page in writer.take_pages()}

    async def fetch(block: BlockId, size: int = 0, /, **how) -> memoryview:
        return blocks[block]

    contents = OthersContents(
        cast(ControlClient, SimpleNamespace(fetch=fetch, gaps=GapLog())), root, "films", "@Eve/films"
    )
    with pytest.raises(FormatError):
        _ = [view async for view in contents.scan()]


@pytest.mark.safety
def test_a_name_that_two_members_have_takes_an_id() -> None:
    one, other = OwnerId(bytes(32)), OwnerId(bytes([1]) * 32)
    members = {one: "Ann", other: "ann", OwnerId(bytes([2]) * 32): "Ann/Ben"}
    folders = (Folder("films", "films", Mark(bytes(32), 1), 1, None),)
    both = [PublishingMember(owner, members[owner], Published(folders)) for owner in (one, other)]
    for publishers in (both, both[:1]):
        with pytest.raises(UsageError, match="several members") as refused:
            find_folder("@Ann/films", publishers, members)
        assert all(format_id(owner)[:12] in refused.value.hint for owner in (one, other))
    path = path_of(both[1], members.values())
    assert find_folder(f"{path}/films", both, members).member.owner == other
    with pytest.raises(NotFoundError, match="publishes nothing"):
        find_folder("@Ann/Ben/films", both, members)
    with pytest.raises(NotFoundError, match="No member"):
        find_folder("@Dan/films", both, members)
