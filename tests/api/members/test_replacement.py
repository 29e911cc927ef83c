"""A new computer takes the place of a lost one."""

from __future__ import annotations

import asyncio
import sqlite3
import subprocess
import sys
from contextlib import closing
from dataclasses import replace

import pytest

import capsa
from capsa.api.health.assessment import ask_health
from capsa.api.health.doctor.network_checks import check_network
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.members import loss, replacement
from capsa.api.members.network import ask_peers
from capsa.api.members.replacement import list_replaceable, replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.members.roster import ask_members
from capsa.core.control.commands import Greet
from capsa.core.control.members import ListStatements
from capsa.core.gossip.values import digest_of
from capsa.core.health.diagnosis.machine import DiskFacts
from capsa.core.ids import format_id
from capsa.core.members.cards import format_card
from capsa.core.signatures import encode_signed, sign
from capsa.errors import NotFoundError, RefusedError, UnreachableError, UsageError
from tests.api.household import fill, household, put
from tests.node.network import secret_of, until

pytestmark = pytest.mark.gate


def id_of(connection):
    return format_id(connection.home.node)


async def predecessors(connection):
    return (await connection.roster()).predecessors(connection.home.node)


class Clock:
    def __init__(self, time):
        self.now = lambda: time


async def test_a_lost_computer_is_listed_revoked_and_replaced_once(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await put(ann, fill(tmp_path / "docs", "a", "b"))
        await house.lose("ann")
        new = await house.recover("new", name="")
        [lost] = await list_replaceable(new)
        assert (lost.node, lost.name, lost.files, lost.answers, lost.revoked) == (id_of(ann), "ann", 2, False, False)
        assert lost.seen is not None
        assert {one.node: one.seen for one in await ask_peers(new)}[lost.node] == lost.seen

        first = await replace_computer(new, " ANN")
        known = (await new.roster()).statements
        again = await replace_computer(new, "ann")
        assert (first.node, first.revocation.changed, again.revocation.changed) == (lost.node, True, False)
        assert (await new.roster()).statements == known
        assert await list_replaceable(new) == []
        seen_by_bob = (await ask_members(await house.connect("bob"), revoked=True))[0].devices
        assert {one.node: (one.state, one.successor) for one in seen_by_bob}[lost.node] == ("revoked", id_of(new))


async def test_revoking_a_replaced_computer_that_has_its_owners_name_says_how_to_change_the_secret(tmp_path):
    async with household(tmp_path) as house:
        lost = id_of(await house.connect("ann"))
        await house.lose("ann")
        new = await house.recover("new")
        await replace_computer(new, "ann")
        with pytest.raises(RefusedError, match=rf"ann \({lost[:12]}\) is revoked already") as refused:
            await revoke(new, "Ann", stolen=True)
        assert "'capsa rotate'" in refused.value.hint
        with pytest.raises(RefusedError, match="cannot revoke yourself"):
            await revoke(new, format_id(new.home.owner))


@pytest.mark.full
async def test_a_computer_that_answers_stays_and_the_home_is_recovered_all_the_same(tmp_path):
    async with household(tmp_path) as house:
        words, card = phrase_of(secret_of("owner ann")), format_card(house.card)
        with pytest.raises(RefusedError, match="still answers") as refused:
            await asyncio.to_thread(capsa.recover, words, card, house.network.root / "new", replaces="ann")
        assert "--stolen" in refused.value.hint
        ann = await house.connect("ann")
        assert not (await ann.roster()).revoked_devices(ann.home.owner)

        await house.lose("ann")
        done = await house.command("new", "recover", "--replaces", "ann")
        assert (done.code, done.last) == (
            0,
            {"replaced": id_of(ann), "backups": {"folders": [], "on_problem": {}, "targets": []}},
        )


async def test_nothing_is_replaced_while_no_member_answers_or_the_name_is_unclear(tmp_path):
    async with household(tmp_path) as house:
        twin, new = await house.recover("twin", name="Ann"), await house.recover("new")
        await house.lose("ann")
        await house.lose("twin")
        with pytest.raises(UsageError, match="matches several") as unclear:
            await replace_computer(new, "ann")
        assert id_of(twin)[:12] in unclear.value.hint
        for name in ("bob", "new", ""):
            with pytest.raises(NotFoundError):
                await replace_computer(new, name)
        await house.lose("bob")
        with pytest.raises(UnreachableError):
            await replace_computer(new, id_of(twin)[:12])
        assert not (await new.roster()).revoked_devices(new.home.owner)


async def test_a_successor_that_is_lost_is_replaced_with_all_before_it(tmp_path):
    async with household(tmp_path) as house:
        await house.lose("ann")
        second, third = await house.recover("second"), await house.recover("third")
        await replace_computer(second, "ann")
        await house.lose("second")
        with pytest.raises(RefusedError, match="replaced by second"):
            await replace_computer(third, "ann")
        await revoke(third, "second")
        assert (await replace_computer(third, "ann")).name == "second"
        assert await predecessors(third) == {house.network.node("ann"), second.home.node}


async def test_a_crash_after_the_revocation_is_healed_by_a_repeat(tmp_path, monkeypatch):
    async with household(tmp_path) as house:
        await house.lose("ann")
        new = await house.recover("new")
        with monkeypatch.context() as crash:
            crash.delattr(replacement, "publish")
            with pytest.raises(NameError):
                await replace_computer(new, "ann")
        assert [one.revoked for one in await list_replaceable(new)] == [True]
        await replace_computer(new, "ann")
        assert await predecessors(new) == {house.network.node("ann")}


async def test_a_lost_computer_is_replaced_before_the_long_look_at_what_it_took_with_it(tmp_path, monkeypatch):
    async with household(tmp_path) as house:
        await put(await house.connect("ann"), fill(tmp_path / "docs", "a"), copies=0)
        await house.lose("ann")
        new, predict_loss, replaced = await house.recover("new"), loss.predict_loss, []

        async def watched(connection, nodes):
            replaced.extend(await predecessors(connection))
            return await predict_loss(connection, nodes)

        monkeypatch.setattr(loss, "predict_loss", watched)
        assert "docs/a" in (await replace_computer(new, "ann")).revocation.loss.names
        assert replaced == [house.network.node("ann")]


async def test_of_two_that_replace_one_computer_at_once_one_wins_and_the_other_is_told(tmp_path, monkeypatch):
    async with household(tmp_path) as house:
        await house.lose("ann")
        ahead, behind = await house.recover("ahead"), await house.recover("behind")
        before, after, publish = asyncio.Barrier(2), asyncio.Barrier(2), replacement.publish

        async def together(link, statements):
            await before.wait()
            await publish(link, statements)
            await after.wait()

        monkeypatch.setattr(replacement, "publish", together)
        both = (replace(ahead, clock=Clock(2**33)), replace(behind, clock=Clock(1)))
        lost, won = await asyncio.gather(*(replace_computer(one, "ann") for one in both), return_exceptions=True)
        assert isinstance(lost, RefusedError) and "replaced by behind" in lost.message
        assert won.name == "ann"
        for one in (ahead, behind, await house.connect("bob")):
            assert (await one.roster()).successor_of(house.network.node("ann")) == behind.home.node
        for one, told in ((ahead, 1), (behind, 0)):
            findings = (await check_network(one.home.root, DiskFacts(10**12, 10**12))).findings
            assert sum("does not replace ann: behind" in finding.message for finding in findings) == told


@pytest.mark.full
async def test_a_revoked_computer_that_is_found_says_so_and_gives_up_what_it_never_sent(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        assert not ann.facts.shut_out
        await house.lose("ann")
        await replace_computer(await house.recover("new"), "ann")
        await house.network.up("ann")

        async def knows():
            return (await ann.link.ask(Greet())).shut_out

        await until(knows)
        stored = await house.command("ann", "put", "-r", str(fill(tmp_path / "late", "note")))
        assert (stored.code, "probably revoked" in stored.stderr) == (4, True)
        put = [sys.executable, "-m", "capsa", "--home", ann.home.root, "put", tmp_path / "late" / "note"]
        shown = await asyncio.to_thread(subprocess.run, put, capture_output=True, text=True, check=False)
        assert "members refuse the missing copies" in shown.stdout
        findings = (await check_network(ann.home.root, DiskFacts(10**12, 10**12))).findings
        assert not {"peers", "roads"} & {finding.name for finding in findings}
        health = await ask_health(ann)
        assert "probably revoked" in health.sentence and health.safety != "safe"
        assert (await house.command("ann", "get", "-r", ".", "-o", str(tmp_path / "rescued"))).code == 0
        assert (tmp_path / "rescued" / "late" / "note").read_text() == "note"


@pytest.mark.parametrize("kind", ["replacement", "naming", "features"])
async def test_a_malformed_statement_that_nodes_pass_on_keeps_nobody_from_revoking(tmp_path, kind):
    async with household(tmp_path) as house:
        bob = await house.connect("bob")
        malformed = encode_signed(sign(bob.keys.signing, kind, bob.home.network, b"\x91\x01"))
        await house.lose("ann")
        with closing(sqlite3.connect(house.network.root / "ann" / "state.db")) as state, state:
            state.execute("INSERT INTO statements (digest, signed) VALUES (?, ?)", (digest_of(malformed), malformed))
        await house.network.up("ann")
        ann = await house.connect("ann")
        assert malformed in (await ann.link.ask(ListStatements(b""))).statements
        assert (await revoke(ann, "bob")).changed
