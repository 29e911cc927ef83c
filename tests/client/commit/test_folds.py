"""Taking over: what contradicts this home's catalog, or cannot be had, keeps no put from being recorded."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit import recorder
from capsa.client.commit.folds import MergeBatch
from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.entry_copy import EntryBatch
from capsa.core.catalog.folds import NOT_MERGEABLE, MergeProgress
from capsa.core.catalog.pages import Steps
from capsa.core.control import commands as c
from capsa.core.ids import NodeId
from capsa.core.messages import Message, Request
from capsa.errors import CapsaError, IntegrityError, NotFoundError, UnreachableError
from capsa.net.session import Session
from tests.core.catalog.samples import later, version
from tests.node.network import Client, live, noise, write

GOOD, BAD = MergeProgress(bytes(32), 1), MergeProgress(b"\1" * 32, 1)


def published(client: Client, monkeypatch: pytest.MonkeyPatch) -> list[c.PublishHead]:
    """What the home's node is told of heads from now on."""
    ask_on, told = client.link.ask_on, list[c.PublishHead]()

    async def ask_and_note[M: Message](session: Session, message: Request[M]) -> M:
        if isinstance(message, c.PublishHead):
            told.append(message)
        return await ask_on(session, message)

    monkeypatch.setattr(client.link, "ask_on", ask_and_note)
    return told


@pytest.mark.gate
@pytest.mark.parametrize("others", [0, 1])
async def test_a_catalog_that_has_forked_is_kept_apart(
    others: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = write(tmp_path / "note.bin", noise(10))
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await ann.put(source, "a")
        [own] = (await (await ann.files.catalog.contents()).look_up("a")).versions

        async def contradicting(
            before: CatalogView, taken: c.HeadLockTaken, own_: NodeId, now: float
        ) -> list[MergeBatch]:
            good = [MergeBatch(GOOD, (version("b"),))] * others
            return [*good, MergeBatch(BAD, (replace(own, size=7),))]

        monkeypatch.setattr(recorder, "find_entries_to_merge", contradicting)
        told = published(ann, monkeypatch)
        assert (await ann.put(source, "c")).error is None
        assert [head.folds for head in told] == [(GOOD,) if others else (MergeProgress(BAD.head, NOT_MERGEABLE),)]
        contents = await ann.files.catalog.contents()
        assert [view.path async for view in contents.scan()] == ["a", *["b"] * others, "c"]


@pytest.mark.gate
@pytest.mark.parametrize("error", [IntegrityError("rotten"), NotFoundError("gone"), UnreachableError("far")])
async def test_what_cannot_be_had_now_is_left_for_later(
    error: CapsaError, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The device itself is chosen here: in place of another whose pages lie elsewhere."""
    source = write(tmp_path / "note.bin", noise(10))
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await ann.put(source, "a")

        def failing(*_: object) -> Steps[EntryBatch]:
            yield from ()
            raise error

        monkeypatch.setattr("capsa.client.commit.folds.choose", lambda heads, *_, **__: list(heads))
        monkeypatch.setattr("capsa.client.commit.folds.next_entry_batch", failing)
        told = published(ann, monkeypatch)
        assert (await ann.put(source, "b")).error is None
        assert [head.folds for head in told] == [()]


@pytest.mark.gate
@pytest.mark.parametrize(("entry", "apart"), [(version("b"), False), (later("b"), True), (version("e\u0301"), True)])
async def test_what_the_first_release_cannot_read_stays_where_it_is(
    entry: StoredEntry, apart: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its devices read the pages that are written anew: there it would take other keys with it."""
    source = write(tmp_path / "note.bin", noise(10))
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await ann.put(source, "a")

        def share(*_: object) -> Steps[EntryBatch]:
            yield from ()
            return EntryBatch((entry,), 1)

        monkeypatch.setattr("capsa.client.commit.folds.choose", lambda heads, *_, **__: list(heads))
        monkeypatch.setattr("capsa.client.commit.folds.next_entry_batch", share)
        told = published(ann, monkeypatch)
        assert (await ann.put(source, "c")).error is None
        [[fold]] = [head.folds for head in told]
        assert fold.entries == (NOT_MERGEABLE if apart else 1)
        contents = await ann.files.catalog.contents()
        assert [view.path async for view in contents.scan()] == ["a", *["b"] * (not apart), "c"]
