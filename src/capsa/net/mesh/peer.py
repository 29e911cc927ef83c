"""`Peer`: messages, requests and streams among all programs that share a secret."""

from __future__ import annotations

import asyncio
import os
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from functools import cache
from types import TracebackType
from typing import Any, Final, NoReturn, Self

from msgspec import Struct

from capsa.core.ids import format_id
from capsa.core.keys import ENTROPY_SIZE, DeviceKey, Label, derive
from capsa.core.members.statements import ADDRESS_LENGTH_MAX, ADDRESSES_MAX, check_name
from capsa.core.mesh.messages import PEERS_MAX, Purpose
from capsa.core.mesh.records import PeerFacts, PeerRecord, sign_record
from capsa.core.messages import Message
from capsa.errors import CapsaError, DeadlineError, FormatError, ProtocolError, UnreachableError, UsageError
from capsa.net.base import Transport
from capsa.net.identity import SharedSecret
from capsa.net.mesh.inbox import Inbox, IncomingMessage
from capsa.net.mesh.membership import Member, Membership, RemotePeer
from capsa.net.mesh.outbox import Outbox
from capsa.net.mesh.streams import Stream, StreamTable
from capsa.net.mesh.values import decode_value, encode_value
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import TransportTable, parse_url
from capsa.net.transports.urls import expand_wildcards, has_wildcard
from capsa.platform.entropy import SystemEntropy
from capsa.platform.machine.own_addresses import own_hosts
from capsa.runtime import Entropy, concurrently, start_task, wait_uncancelled
from capsa.suppression import log_suppressed, suppress_and_log

SECRET_SIZE_MIN: Final = 16
TIMEOUT_SECONDS: Final = 30.0
HOSTS_SECONDS: Final = 2.0
"""The interval between checks whether this computer's IP addresses have changed."""
_ADDRESS_CHARACTERS_MAX: Final = 2500
"""The total length of addresses that always fits into a peer's record."""
_NONCE_SIZE: Final = 16
_ID_SHOWN: Final = 8


class PeerEvent(Struct, frozen=True):
    """A peer has joined or left."""

    peer: RemotePeer
    joined: bool


class _Events:
    """The iterator of `Peer.events`. An asynchronous generator would end when one of its steps is cancelled."""

    def __init__(self, membership: Membership, check_started: Callable[[], None]) -> None:
        self._membership = membership
        self._check_started = check_started
        self._known: dict[Member, None] = {}
        """The members at the last comparison, in order."""
        self._due: deque[PeerEvent] = deque()
        self._is_closed = False

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> PeerEvent:
        self._check_started()
        while not self._due:
            if self._is_closed or self._membership.is_stopped:
                raise StopAsyncIteration
            members = dict.fromkeys(self._membership.members.values())
            self._due.extend(PeerEvent(one.peer, joined=False) for one in self._known if one not in members)
            self._due.extend(PeerEvent(one.peer, joined=True) for one in members if one not in self._known)
            self._known = members
            if not self._due:
                await self._membership.changed.wait()
        return self._due.popleft()

    async def aclose(self) -> None:
        """End the iteration, as for an asynchronous generator."""
        self._is_closed = True
        self._due.clear()


class Peer:
    """One participant of a peer-to-peer network.

    A peer runs within its `async with` block, on one event loop, and can be started once. Entering the block starts the
    listeners, and does not wait for other peers. Leaving it says goodbye to them, gives your last replies a few seconds
    to leave, discards the unread messages, and ends the loops over `events` and `messages`.

    Each `timeout` is in seconds, and may be `None`.
    """

    def __init__(
        self,
        secret: str | bytes,
        *,
        listen: str | Sequence[str] = "tcp://0.0.0.0:0",
        bootstrap: str | Sequence[str] = (),
        advertise: str | Sequence[str] | None = None,
        name: str = "",
        key: bytes | None = None,
        transports: Iterable[Transport] = (),
        tls: TlsFiles | None = None,
        entropy: Entropy | None = None,
    ) -> None:
        """Configure a peer without starting it. Raises `UsageError` if an argument is invalid.

        - `secret`: At least 16 characters or bytes. Create it with `secrets.token_urlsafe()`: an attacker who records a
          connection can test guesses offline, so a password is not enough.
        - `listen`: One URL or a list of them, with scheme and port. The default, `tcp://0.0.0.0:0`, is a free port on
          all IPv4 interfaces. With `[]`, the peer only dials.
        - `bootstrap`: The URLs of some other peers. Each is dialled whenever its peer is not connected, so peers may
          start in any order. The list may contain the peer's own address.
        - `advertise`: The URLs at which others reach this peer, if they differ from `listen`, as behind a forwarded
          port.
        - `name`: A label for people, which need not be unique. The default is the beginning of the id.
        - `key`: 32 secret random bytes that give the peer the same id at each start. Only one running peer may use a
          key. By default, the id is new each time.
        - `transports`: A list of your own transports.
        - `tls`: `TlsFiles(certificate, key, authorities)`: the paths of PEM files for `wss://`, `https://` and
          `grpcs://`.
        - `entropy`: An object whose `take(size)` replaces the system's random source, for deterministic tests only.
        """
        self._entropy = entropy or SystemEntropy()
        self._key = _device_key(self._entropy.take(ENTROPY_SIZE) if key is None else key)
        self._identity = _identity(self._key, secret)
        self.id: str = format_id(self._key.node)
        self.name: str = check_name(name) or self.id[:_ID_SHOWN]
        self.addresses: tuple[str, ...] = ()
        """Where others reach this peer, once it has started. This follows the computer's network interfaces."""

        table = TransportTable(tls, self._key.derive(Label.QUIC), transports)
        self._listen = _addresses("listen", listen, table)
        self._bootstrap = _addresses("bootstrap", bootstrap, table)
        self._advertise = None if advertise is None else _addresses("advertise", advertise, table)

        self._membership = membership = Membership(table, self._identity, self._handle, self._entropy)
        self._streams = StreamTable(membership)
        self._inbox = Inbox(membership, self._streams)
        self._outbox = Outbox(membership)
        self._handlers = {**membership.handlers, **self._streams.handlers, **self._inbox.handlers}
        self._running: asyncio.Task[None] | None = None
        self._process = 0
        """The process in which the peer was started."""
        membership.on_reconnect = self._streams.check_all
        membership.on_leave = self._forget

    def __repr__(self) -> str:
        return f"Peer(name={self.name!r}, id={self.id!r})"

    def __reduce__(self) -> NoReturn:
        raise TypeError("A Peer cannot be pickled. Create one in each process.")

    # --- starting and stopping

    async def __aenter__(self) -> Self:
        """Listen, and begin to dial the bootstrap addresses. Raises `RefusedError` if an address is in use."""
        if self._running is not None:
            raise UsageError("A Peer can be started only once.", "Create a new one.")
        self._process = os.getpid()
        # A task group around the application's block would wrap the application's errors in an exception group.
        self._running = start_task(self._membership.run())
        self._running.add_done_callback(lambda _: self._inbox.close())
        try:
            listening = [(await self._membership.pool.listen(address)).address for address in self._listen]
            boot = self._entropy.take(_NONCE_SIZE)
            self.addresses = _own_addresses(listening) if self._advertise is None else self._advertise
            await self._membership.begin(self._sign_record(boot, self.addresses), self._bootstrap)
            if self._advertise is None and has_wildcard(listening):
                self._membership.spawn(self._follow_hosts(boot, listening))
        except BaseException as error:
            await self._stop()
            if isinstance(error, CapsaError) and error.hint:
                error.hint = error.hint.replace("--listen", "listen=")
                # The note makes the hint appear in tracebacks.
                error.add_note(error.hint)
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            self._inbox.close()
            await self._membership.say_goodbye()
        finally:
            await self._stop()

    async def _stop(self) -> None:
        assert self._running is not None
        self._running.cancel()
        await wait_uncancelled(self._running)
        if not self._running.cancelled():
            self._running.result()

    async def _follow_hosts(self, boot: bytes, listening: Sequence[str]) -> None:
        """Advertise this computer's addresses whenever they have changed, until cancelled."""
        while True:
            await asyncio.sleep(HOSTS_SECONDS)
            # Listing the interfaces can take long on Windows, and on a host with hundreds of containers.
            addresses = await asyncio.to_thread(_own_addresses, listening)
            if addresses != self.addresses:
                with suppress_and_log(UsageError, reason="The peer keeps advertising its former addresses."):
                    self._membership.change_record(self._sign_record(boot, addresses))
                    self.addresses = addresses

    def _sign_record(self, boot: bytes, addresses: tuple[str, ...]) -> PeerRecord:
        facts = PeerFacts(boot, self.name, addresses)
        try:
            return sign_record(self._key, self._identity.network, facts)
        except FormatError:
            raise UsageError(
                "This peer has too many addresses, or one that is too long.",
                f"Advertise at most {ADDRESSES_MAX}, of {ADDRESS_LENGTH_MAX} characters each and "
                f"{_ADDRESS_CHARACTERS_MAX:,} in all.",
            ) from None

    # --- the other peers

    @property
    def peers(self) -> list[RemotePeer]:
        """Return the other peers that are connected now, in the order in which they joined."""
        return [member.peer for member in self._membership.members.values()]

    async def wait_for_peers(self, count: int = 1, *, timeout: float | None = TIMEOUT_SECONDS) -> list[RemotePeer]:
        """Return `peers` as soon as there are at least `count`. Raises `DeadlineError` after `timeout` seconds."""
        membership = self._membership
        try:
            async with asyncio.timeout(timeout):
                while len(membership.members) < count:
                    self._check_running()
                    await membership.changed.wait()
        except TimeoutError:
            found = f"Found {len(membership.members)} of {count} peers within {timeout:g} s."
            raise DeadlineError(f"{found} {membership.bootstrap_failure}".rstrip()) from None
        return self.peers

    def events(self) -> AsyncIterator[PeerEvent]:
        """Yield an event for each peer that is connected now, and then whenever one joins or leaves.

        Events are not queued: a peer that both joins and leaves between two steps of the loop is left out. A step that
        is cancelled, as by a timeout, loses no event, and the iterator can be used again.
        """
        return _Events(self._membership, self._check_started)

    # --- messages

    def messages(self) -> AsyncIterator[IncomingMessage]:
        """Iterate over the incoming messages until this peer stops. Each message goes to only one of several loops."""
        self._check_started()
        return self._inbox

    async def send(self, to: RemotePeer | str, data: object, *, timeout: float | None = TIMEOUT_SECONDS) -> None:
        """Send a message, and wait until it is in the receiver's inbox. `to` is a peer or its id.

        Raises `UnreachableError` if that is not confirmed. The message may have arrived nevertheless.

        `data` is sent as MessagePack. It may be `None`, a boolean, a number, text, bytes, a `datetime` with a time
        zone, or a list or dictionary of these, with text or numbers as keys. Tuples and sets arrive as lists, and
        dataclasses and msgspec structs as dictionaries; `msgspec.convert(message.data, YourType)` validates them and
        converts them back.
        """
        await self._outbox.deliver(self._find(to), Purpose.SEND, encode_value(data), timeout)

    async def request(self, to: RemotePeer | str, data: object, *, timeout: float | None = TIMEOUT_SECONDS) -> Any:
        """Send a message, and return the receiver's reply.

        Raises `RefusedError` if the receiver refuses the request, and `UnreachableError` if no reply arrives.

        A connection is renewed once a day, which fails the requests that are still unanswered 30 seconds later. Use a
        stream for long work.

        A loop that awaits a request reads no messages meanwhile. If two peers do that to each other, both wait until
        the timeout. Handle such messages in tasks of their own.

        A receiver that blocks its event loop for about 15 seconds is taken to be gone, whatever the timeout. Run
        blocking work with `asyncio.to_thread`.
        """
        return decode_value(await self._outbox.deliver(self._find(to), Purpose.REQUEST, encode_value(data), timeout))

    async def broadcast(self, data: object, *, timeout: float | None = TIMEOUT_SECONDS) -> list[RemotePeer]:
        """Send a message to all `peers` at once, and return those that have confirmed it.

        A peer whose full inbox has not been read for five seconds is skipped until it reads again.
        """
        self._check_running()
        payload = encode_value(data)

        async def send_to(member: Member) -> RemotePeer | None:
            try:
                await self._outbox.deliver(member, Purpose.BROADCAST, payload, timeout)
            except CapsaError as error:
                log_suppressed(error, reason="The result names only the peers that confirmed the broadcast.")
                return None
            return member.peer

        reached = await concurrently([send_to(member) for member in self._membership.members.values()])
        return [peer for peer in reached if peer is not None]

    @asynccontextmanager
    async def open_stream(
        self, to: RemotePeer | str, data: object = None, *, timeout: float | None = TIMEOUT_SECONDS
    ) -> AsyncIterator[Stream]:
        """Open a byte stream to a peer, and yield this end of it.

        The peer receives a message with `data`, whose `stream` is the other end. `timeout` limits only the opening.
        """
        member, payload = self._find(to), encode_value(data)
        state = self._streams.add(member, self._entropy.take(_NONCE_SIZE))
        async with Stream(state) as stream:
            await self._outbox.deliver(member, Purpose.STREAM, payload, timeout, state.id)
            state.is_accepted = True
            yield stream

    # --- internals

    def _check_started(self) -> None:
        if self._running is None:
            raise UsageError("This peer has not been started.", "Use it in an 'async with' block.")
        if self._process != os.getpid():
            raise UsageError(
                "This peer was started before the process was forked, and works only in the parent.",
                "Create a new Peer in each process.",
            )

    def _check_running(self) -> None:
        self._check_started()
        if self._membership.is_stopped:
            raise UnreachableError("This peer has stopped.")

    def _find(self, peer: RemotePeer | str) -> Member:
        self._check_running()
        if not isinstance(peer, RemotePeer | str):
            raise UsageError("The receiver must be one of Peer.peers, or the id of a peer.")
        wanted = peer if isinstance(peer, str) else peer.id
        for member in self._membership.members.values():
            if member.peer.id == wanted:
                return member
        if any(one.name == peer for one in self.peers):
            raise UsageError(f"{peer!r} is the name of a peer, not its id.", "Pass one of Peer.peers, or its id.")
        raise UnreachableError(
            f"No connected peer has the id {peer!r}." if isinstance(peer, str) else f"{peer.name} is not connected."
        )

    def _forget(self, member: Member) -> None:
        self._streams.fail_all(member)
        self._inbox.forget(member)
        self._outbox.forget(member)

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if (handler := self._handlers.get(type(message))) is None:
            raise ProtocolError("A reply was sent as a request.")
        return await handler(session, message, payload)


def _own_addresses(listening: Sequence[str]) -> tuple[str, ...]:
    """Return the addresses of all listeners, each with as many of this computer's addresses as fit into a record."""
    hosts = cache(own_hosts)
    for count_max in range(ADDRESSES_MAX, len(listening), -1):
        addresses = expand_wildcards(listening, hosts, count_max)
        if sum(map(len, addresses)) <= _ADDRESS_CHARACTERS_MAX:
            return addresses
    return expand_wildcards(listening, hosts, len(listening))


def _device_key(seed: object) -> DeviceKey:
    if not isinstance(seed, bytes) or len(seed) != ENTROPY_SIZE:
        raise UsageError(f"A peer's key must be {ENTROPY_SIZE} bytes.", "Create one with secrets.token_bytes(32).")
    return DeviceKey(seed)


def _identity(key: DeviceKey, secret: object) -> SharedSecret:
    material = secret.encode(errors="surrogatepass") if isinstance(secret, str) else secret
    if not isinstance(material, bytes) or len(material) < SECRET_SIZE_MIN:
        raise UsageError(
            f"The secret must have at least {SECRET_SIZE_MIN} random characters or bytes.",
            "Create one with secrets.token_urlsafe().",
        )
    return SharedSecret(key, derive(material, Label.PEER_NETWORK), derive(material, Label.PEER_SECRET))


def _addresses(argument: str, given: Any, table: TransportTable) -> tuple[str, ...]:
    urls = list(given) if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    if len(urls) > PEERS_MAX or not all(isinstance(url, str) for url in urls):
        raise UsageError(f"{argument} must be a URL such as tcp://host:port, or a list of at most {PEERS_MAX} URLs.")
    return tuple(dict.fromkeys(parse_url(url, table).scheme + url[url.index(":") :] for url in urls))
