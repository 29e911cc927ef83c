"""Sessions between nodes that know different secrets of one network."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from capsa.core.keys import DeviceKey
from capsa.core.members.secrets import GetSecrets, Secrets, TakeSecret
from capsa.core.messages import Message, Ping, Pong
from capsa.errors import NotMemberError
from capsa.net.base import Transport
from capsa.net.identity import Peer, SharedSecret
from capsa.net.noise import Handshake, secret_of
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.secret_choice import SECRETS_TRIED, SecretChooser, UnprovenError
from capsa.net.session import Session
from capsa.net.transports.grpc import GrpcTransport
from capsa.net.transports.http import HttpTransport
from capsa.net.transports.tcp import TcpTransport
from capsa.net.transports.ws import WebSocketTransport
from capsa.testing.sessions import MESSAGES, echo
from capsa.testing.world.loop import run
from tests.net.cast import NETWORK, CountedEntropy, device, running
from tests.net.memory_network import MemoryNetwork

SECRETS = [bytes([number]) * 32 for number in range(9)]


class Several(SharedSecret):
    """Knows several secrets, the newest first."""

    def __init__(self, key: DeviceKey, secrets: Sequence[bytes]) -> None:
        super().__init__(key, NETWORK, secrets[0])
        self.known = tuple(secrets)

    @property
    def secrets(self) -> Sequence[bytes]:
        return self.known


class Counting(MemoryNetwork):
    """Counts connections."""

    dials = 0

    async def dial(self, address: str, receiver):  # type: ignore[no-untyped-def]
        self.dials += 1
        return await super().dial(address, receiver)


def make(name: str, transport: Transport, secrets: Sequence[bytes]) -> Pool:
    identity = Several(device(name), secrets)
    return Pool({transport.scheme: transport}, identity, echo, entropy=CountedEntropy(name), messages=MESSAGES)


@pytest.mark.parametrize("size", [0, 1, 31, 47, 48, 49])
def test_the_first_message_tells_which_secret_it_was_made_with(size: int) -> None:
    def first(secret: bytes) -> bytes:
        static, ephemeral = b"s" * 32, b"e" * 32
        both = Handshake(True, static_private=static, ephemeral_private=ephemeral, secret=secret, prologue=b"capsa")
        return both.write()

    for secret in SECRETS:
        assert secret_of(first(secret), SECRETS, b"capsa") == secret
    assert secret_of(first(b"x" * 32), SECRETS, b"capsa") is None
    assert secret_of(first(SECRETS[0]), SECRETS, b"another") is None
    assert secret_of((first(SECRETS[0]) + b"\0")[:size], SECRETS, b"capsa") == (SECRETS[0] if size == 48 else None)


def test_a_dialler_finds_the_secret_that_the_other_side_knows_and_begins_with_it_next_time() -> None:
    async def test() -> None:
        transport = Counting()
        near, far = make("near", transport, SECRETS), make("far", transport, SECRETS[-1:])
        async with running(near, far):
            address = (await far.listen("memory://far")).address
            tries = 0
            while True:
                try:
                    session = await near.dial(address)
                except UnprovenError:
                    tries += 1
                    assert transport.dials == tries * SECRETS_TRIED
                else:
                    break
            assert tries == len(SECRETS) // SECRETS_TRIED
            assert (await session.call(Ping(1), timeout=5)).body == Pong(1)
            before = transport.dials
            await near.dial(address)
            assert transport.dials == before + 1

    run(test())


def test_a_listener_answers_to_any_secret_that_it_knows() -> None:
    async def test() -> None:
        transport = Counting()
        far = make("far", transport, SECRETS)
        nears = [make(f"near {number}", transport, [secret]) for number, secret in enumerate(SECRETS)]
        async with running(far, *nears):
            address = (await far.listen("memory://far")).address
            for near in nears:
                assert (await (await near.dial(address)).call(Ping(1), timeout=5)).body == Pong(1)
            assert len(far.sessions) == len(SECRETS)

    run(test())


@pytest.mark.parametrize(
    ("transport", "address"),
    [
        (TcpTransport(), "tcp://127.0.0.1:0"),
        (WebSocketTransport(), "ws://127.0.0.1:0"),
        (HttpTransport(), "http://127.0.0.1:0"),
        (GrpcTransport(), "grpc://127.0.0.1:0"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
async def test_an_older_secret_is_tried_over_every_transport(transport: Transport, address: str) -> None:
    near, far = make("near", transport, SECRETS[:3]), make("far", transport, SECRETS[2:3])
    async with running(near, far):
        listener = await far.listen(address)
        session = await near.dial(listener.address)
        assert (await session.call(Ping(1), timeout=5)).body == Pong(1)


class Renewing(Several):
    """Takes new secrets, and expects that of others."""

    def is_superseded(self, secret: bytes) -> bool:
        return secret != self.known[0]

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        self.known = (secret, *self.known)


def test_a_session_from_before_a_new_secret_goes_on_after_another_greeting() -> None:
    async def test() -> None:
        transport, identity = Counting(), Renewing(device("far"), SECRETS[1:2])
        near = make("near", transport, SECRETS[1:2])
        far = Pool({"memory": transport}, identity, echo, entropy=CountedEntropy("far"), messages=MESSAGES)
        async with running(near, far):
            session = await near.dial((await far.listen("memory://far")).address)
            identity.known = SECRETS[:2]
            await session.call(far.sessions[device("near").node].hello, timeout=5)
            assert (await session.call(Ping(1), timeout=5)).body == Pong(1)

    run(test())


def test_an_old_secret_opens_a_session_that_serves_for_the_newest_alone() -> None:
    asked: list[Message] = []

    async def answer(session: Session, message: Message, payload: memoryview) -> Answer:
        asked.append(message)
        with pytest.raises(NotMemberError):
            rekeying.check(session, Ping(1))
        return Secrets((SECRETS[0],)), ()

    async def test() -> None:
        transport = Counting()
        messages = (*MESSAGES, GetSecrets, TakeSecret)
        near = Pool({"memory": transport}, old, echo, entropy=CountedEntropy("near"), messages=messages)
        far = Pool({"memory": transport}, new, answer, entropy=CountedEntropy("far"), messages=messages)
        async with running(near, far):
            session = await near.dial((await far.listen("memory://far")).address)
            assert (session.channel.secret, asked, transport.dials) == (SECRETS[0], [GetSecrets()], 2)
            assert list(far.sessions) == [device("near").node]

    old, new = Renewing(device("near"), SECRETS[1:2]), Renewing(device("far"), SECRETS[:2])
    rekeying = SecretChooser(new, lambda secret: pytest.fail("dials nobody"))
    run(test())


def test_who_is_revoked_between_its_proof_and_its_greeting_gets_no_secret() -> None:
    """A thief could hold back its greeting until the secret was changed."""

    class Late(Several):
        def is_member(self, peer: Peer) -> bool:
            return False

        def is_superseded(self, secret: bytes) -> bool:
            return True

    async def answer(session: Session, message: Message, payload: memoryview) -> Answer:
        pytest.fail(f"got {message}")

    async def test() -> None:
        transport = Counting()
        messages = (*MESSAGES, GetSecrets, TakeSecret)
        late = Late(device("near"), SECRETS[:2])
        near = Pool({"memory": transport}, late, answer, entropy=CountedEntropy("near"), messages=messages)
        thief = Several(device("far"), SECRETS[1:2])
        far = Pool({"memory": transport}, thief, answer, entropy=CountedEntropy("far"), messages=messages)
        async with running(near, far):
            with pytest.raises(NotMemberError, match="no longer"):
                await near.dial((await far.listen("memory://far")).address)
            with pytest.raises(NotMemberError, match="no longer"):
                await far.dial((await near.listen("memory://near")).address)
            assert not near.sessions

    run(test())
