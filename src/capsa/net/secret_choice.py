"""Choose the network secret for a handshake, and upgrade both sides to the newest secret after a rotation.

A listener accepts any secret that it knows, and hangs up on others. So a dialler begins with the newest secret, and
falls back to older ones. If a session was opened with an old secret although both sides can use a newer one, it only
serves to hand that secret over. The dialler then reconnects.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from capsa.core.members.secrets import HAS_NEWER, GetSecrets, TakeSecret
from capsa.core.messages import Hello, Message
from capsa.errors import LostConnectionError, NotMemberError, ProtocolError
from capsa.net.base import Transport
from capsa.net.dialler import connect
from capsa.net.identity import Authenticator
from capsa.net.session import Session

SECRETS_TRIED: Final = 4
"""The maximum number of network secrets that one dial tries. The next dial continues with the remaining ones."""
_ADDRESSES_MAX: Final = 1024


class UnprovenError(LostConnectionError):
    """The other side hung up during the handshake, before it had proved that it belongs to this network."""


class SecretChooser:
    """Finds a network secret that a peer accepts, and exchanges newer secrets with that peer.

    `make` creates an unconnected session whose handshake will use the given secret.
    """

    def __init__(self, authenticator: Authenticator, make: Callable[[bytes], Session]) -> None:
        self._authenticator = authenticator
        self._make = make
        self._first: dict[str, bytes] = {}
        """The network secret to try first at each address where that is not the newest secret."""

    async def open(self, transport: Transport, address: str) -> Session:
        """Dial an address with one secret after another, and return the session once the peer is authenticated.

        Raises `UnprovenError` if the peer hangs up on each secret that is tried. The caller must set a timeout.
        """
        order = self._order(address)
        for secret in order[:SECRETS_TRIED]:
            session = self._make(secret)
            session.dialled = True
            try:
                await connect(transport, address, session.channel)
                try:
                    await session.opened()
                except LostConnectionError as error:
                    refusal = error
                    continue
            except BaseException:
                session.abort()
                raise
            self._begin_with(address, secret)
            return session
        self._begin_with(address, (*order[SECRETS_TRIED:], self._authenticator.secret)[0])
        raise UnprovenError(refusal.message, refusal.advice) from refusal

    def _order(self, address: str) -> list[bytes]:
        newest, *others = self._authenticator.secrets
        first = self._first.get(address)
        if first not in others:
            return [newest, *others]
        at = others.index(first)
        return [first, newest, *others[at + 1 :], *others[:at]]

    def _begin_with(self, address: str, secret: bytes) -> None:
        self._first.pop(address, None)
        if secret != self._authenticator.secret:
            self._first[address] = secret
            if len(self._first) > _ADDRESSES_MAX:
                del self._first[next(iter(self._first))]

    def greet(self, session: Session, theirs: Hello, ours: Hello) -> Hello:
        """Return our reply to a peer's hello, with the feature `HAS_NEWER` if the session uses an outdated secret.

        Such a session may then only exchange secrets. Raises `NotMemberError` if the peer was revoked.
        """
        # A repeated hello only asks for the time, and its sender continues to use the session.
        if not self._has_old_secret(session) or (session.hello is not None and not session.outdated):
            return ours
        session.outdated, session.hello = True, theirs
        # The retired session closes by itself once the secrets have been exchanged.
        session.retire()
        return replace(ours, features=(*ours.features, HAS_NEWER))

    def check(self, session: Session, message: Message) -> None:
        """Raise `NotMemberError` if a session with an outdated secret makes any request but an exchange of secrets."""
        if session.outdated and not isinstance(message, GetSecrets | TakeSecret):
            raise NotMemberError("This session was opened with an old secret of the network.", "Connect again.")

    async def renew(self, session: Session, address: str, theirs: Hello, *, seconds: float, last: bool) -> bool:
        """Exchange newer network secrets over a dialled session if needed, and return whether to reconnect.

        Raises `NotMemberError` if no session is possible, for example because the peer was revoked since the handshake.
        It is also raised if another reconnection is needed although `last` is set.
        """
        has_old_secret = self._has_old_secret(session)
        has_newer = HAS_NEWER in theirs.features
        if not has_old_secret and not has_newer:
            return False
        session.outdated = True
        if last:
            raise NotMemberError(f"The node at {address} takes no newer secret of the network.")
        self._begin_with(address, self._authenticator.secret)
        if has_old_secret:
            await session.call(TakeSecret(self._authenticator.secret), timeout=seconds)
        if has_newer:
            reply = await session.call(GetSecrets(), timeout=seconds)
            if not reply.body.secrets:
                raise ProtocolError(f"The node at {address} did not tell the network's newest secret.")
            self._authenticator.hear_secret(session.peer, reply.body.secrets[0])
            self._begin_with(address, reply.body.secrets[0])
        return True

    def _has_old_secret(self, session: Session) -> bool:
        if not session.peer.admitted:
            # This session only serves admission. The peer proves its membership in its next session.
            return False
        if not self._authenticator.is_member(session.peer):
            session.retire()
            raise NotMemberError("The other side is no longer a member.")
        return self._authenticator.is_superseded(session.channel.secret)
