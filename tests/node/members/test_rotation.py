"""A new secret of the network, among real nodes: who takes it, who still gets in without it, and who never does."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from capsa.api.home.folder import Credentials
from capsa.api.runtime import ThreadWorkers
from capsa.client.members import publish
from capsa.core.encoding import encode
from capsa.core.ids import to_base32
from capsa.core.members import statements as st
from capsa.core.members.secrets import (
    ChangeSecret,
    GetSecrets,
    SecretChange,
    change_secret,
    commit,
)
from capsa.core.messages import Ping, Pong
from capsa.core.signatures import decode_signed, encode_signed
from capsa.errors import CapsaError
from capsa.node.members.secrets import NetworkSecrets
from capsa.node.state.tables import State
from capsa.stores.disk import SystemDisk
from tests.node.liar import lying
from tests.node.members.rotating import all_have, change, newest
from tests.node.network import live, secret_of, until
from tests.node.stubs import members_of, stub_context

FIRST = secret_of("network")


@pytest.mark.gate
async def test_all_connected_members_take_a_new_secret_and_use_it(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo") as network:
        reply = await change(network, "ben", "second")
        assert (reply.secret, reply.taken, reply.outdated) == (secret_of("second"), 2, ())
        await all_have(network, "second", "ann", "ben", "cleo")

        # It lasts, and what was made with it finds the others.
        await network.down("cleo")
        await network.up("cleo")
        await network.acquainted("ann", "ben", "cleo")
        await all_have(network, "second", "cleo")
        network.newcomer("dan", secret="second")
        await network.up("dan")
        await network.acquainted("ann", "ben", "cleo", "dan")


@pytest.mark.gate
async def test_a_node_that_was_off_during_three_changes_comes_back(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo") as network:
        await network.down("cleo")
        for secret in ("second", "third", "fourth"):
            await change(network, "ann", secret)
        await network.up("cleo")
        await network.acquainted("ann", "ben", "cleo")
        await all_have(network, "fourth", "cleo")


@pytest.mark.gate
async def test_an_invite_from_before_two_changes_lets_its_joiner_in(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        await change(network, "ann", "second")
        await change(network, "ben", "third")
        network.newcomer("dan")
        assert network.home("dan").secret() == FIRST
        await network.up("dan")
        await network.acquainted("ann", "ben", "dan")
        await all_have(network, "third", "ann", "ben", "dan")


@pytest.mark.gate
async def test_two_changes_at_once_leave_one_newest_secret(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo dan") as network:
        for name in ("cleo", "dan"):
            await network.down(name)
        await change(network, "ann", "of one half")
        for name in ("ann", "ben"):
            await network.down(name)
        await network.up("cleo")
        await network.up("dan", bootstrap=(network.address("cleo"),))
        await change(network, "dan", "of the other")
        for name in ("ann", "ben"):
            await network.up(name, bootstrap=(network.address("dan"),))
        await network.acquainted("ann", "ben", "cleo", "dan")
        found = set[bytes]()

        async def agreed() -> bool:
            found.clear()
            for name in ("ann", "ben", "cleo", "dan"):
                async with network.client(name) as client:
                    found.add(await newest(client))
            return len(found) == 1

        await until(agreed)
        assert found < {secret_of("of one half"), secret_of("of the other")}


@pytest.mark.gate
async def test_a_revoked_device_gets_no_session_and_no_secret_with_all_that_it_knows(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        home = network.home("eve")
        async with lying(network, "eve") as eve:
            assert await eve.ask("ben", Ping()) == Pong()
            out = st.revoke(network.owner("ann").signing, home.network, subject=home.owner, created=int(time.time()))
            async with network.client("ann") as client:
                assert await publish(client.link, [out]) >= 1
        await change(network, "ann", "second")
        await all_have(network, "second", "ben")

        whole = home.credentials().statements
        founding, *brought = whole
        certificate = next(one for one in brought if decode_signed(one).kind == st.KIND_CERTIFICATE)
        ways = (whole, (founding, certificate), (founding, *brought[:3]))
        for secret in (FIRST, secret_of("second")):  # even if somebody told her the new one
            (home.root / "keys" / "network").write_text(to_base32(secret))
            for credentials in ways:
                encoded = encode(Credentials(credentials, ()))
                (home.root / "papers").write_bytes(encoded)
                async with lying(network, "eve", announced=False) as eve:
                    for name in ("ann", "ben"):
                        with pytest.raises(CapsaError):
                            await eve.pool.dial(network.address(name))


@pytest.mark.gate
async def test_a_node_that_does_not_know_of_a_revocation_takes_no_later_secret(tmp_path: Path) -> None:
    """It could hand it to the revoked device."""
    async with live(tmp_path, "ann ben") as network:
        home = network.home("ann")
        unknown = secret_of("a revocation that has not arrived")
        said = SecretChange(1, commit(home.network, secret_of("second")), commit(home.network, FIRST), 1, (unknown,))
        signed = encode_signed(change_secret(network.owner("ann").signing, home.network, said))
        async with network.client("ann") as client:
            told = await client.link.ask(ChangeSecret(signed, secret_of("second")))
            assert (told.secret, told.number) == (FIRST, 0)
        async with lying(network, "eve") as eve:
            reply = await eve.ask("ben", GetSecrets((said.commitment,)))
            assert reply.secrets == ()


@pytest.mark.gate
async def test_a_change_that_was_killed_midway_is_whole_or_absent(tmp_path: Path) -> None:
    """The secret is durable before anybody can know of it: without its statement, nothing has changed."""
    async with live(tmp_path, "ann ben") as network:
        await network.down("ann")
        state, home, workers = State.open(SystemDisk(tmp_path / "ann")), network.home("ann"), ThreadWorkers()
        members = members_of(network.config("ann"), state=state, workers=workers)
        await members.open()
        secrets = NetworkSecrets(stub_context(network.config("ann"), state=state, workers=workers), members)
        await secrets.keep([secret_of("second")])
        assert secrets.held[0] == FIRST
        state.close()  # as if the process had died here
        workers.close()
        await network.up("ann", bootstrap=(network.address("ben"),))
        await network.acquainted("ann", "ben")
        async with network.client("ann") as client:
            assert await newest(client) == FIRST
        assert (await change(network, "ann", "second")).taken == 1
        await all_have(network, "second", "ann", "ben")
        assert home.secret() == FIRST  # the file stays what it is
