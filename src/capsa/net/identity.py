"""The identity of the other end of a session, and the interface by which it is proven."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Final, Protocol

from msgspec import Struct

from capsa.core.ids import ID_SIZE, NodeId, OwnerId
from capsa.core.keys import DeviceKey, Label, length_prefixed, verify
from capsa.errors import NotMemberError, SignatureError

PROOF_SIZE_MAX: Final = 48 * 1024
"""The maximum size in bytes of a proof of identity, which must fit into one handshake message."""


class Role(StrEnum):
    """Which side began the handshake."""

    INITIATOR = "initiator"
    RESPONDER = "responder"

    @property
    def other(self) -> Role:
        return Role.RESPONDER if self is Role.INITIATOR else Role.INITIATOR


class Peer(Struct, frozen=True):
    """The proven identity of the other end."""

    node: NodeId
    owner: OwnerId | None
    admitted: bool
    """Whether the peer is a member. A node that is still joining may use its session only to ask for admission."""


LOCAL: Final = Peer(NodeId(b""), None, admitted=True)
"""The other end of a control channel: a process of the same user on this computer."""


class Authenticator(Protocol):
    """Proves this side's identity, and checks that of others. All methods return at once."""

    @property
    def node(self) -> NodeId:
        """Return our own node id."""
        ...

    @property
    def network(self) -> bytes:
        """Return the network's id, which is bound into every handshake."""
        ...

    @property
    def secret(self) -> bytes:
        """Return the network's newest secret, 32 bytes. It hides the network, but authorises nobody."""
        ...

    @property
    def secrets(self) -> Sequence[bytes]:
        """Return all secrets with which others may begin a session, the newest first."""
        ...

    def is_member(self, peer: Peer) -> bool:
        """Whether an authenticated peer is still a member. It may have been revoked since its handshake."""
        ...

    def is_superseded(self, secret: bytes) -> bool:
        """Whether a newer secret is known, which a member that has connected with `secret` must get and use."""
        ...

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        """Remember a newer network secret that a member has sent, in order to reconnect with it."""
        ...

    def prove(self, role: Role, static_public: bytes) -> bytes:
        """Return the handshake payload, of at most `PROOF_SIZE_MAX` bytes, that binds our identity to a Noise key."""
        ...

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        """Verify the peer's proof for its role and static key, and return its identity, or raise `NotMemberError`."""
        ...


def session_message(network: bytes, role: Role, static_public: bytes) -> bytes:
    """Return what a device signs in a handshake: its static key, for this network and role alone."""
    return length_prefixed(Label.SIGN_SESSION.encode(), network, role.encode(), static_public)


class SharedSecret:
    """The simplest `Authenticator`: anyone with the secret is a member, identified by a device key."""

    def __init__(self, key: DeviceKey, network: bytes, secret: bytes) -> None:
        self._key = key
        self._network = network
        self._secret = secret

    @property
    def node(self) -> NodeId:
        return self._key.node

    @property
    def network(self) -> bytes:
        return self._network

    @property
    def secret(self) -> bytes:
        return self._secret

    @property
    def secrets(self) -> Sequence[bytes]:
        return (self._secret,)

    def is_member(self, peer: Peer) -> bool:
        return True

    def is_superseded(self, secret: bytes) -> bool:
        return False

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        """Do nothing: this secret never changes."""

    def prove(self, role: Role, static_public: bytes) -> bytes:
        return self._key.public + self._key.sign(session_message(self._network, role, static_public))

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        public, signature = payload[:ID_SIZE], payload[ID_SIZE:]
        try:
            verify(public, session_message(self._network, role, static_public), signature)
        except SignatureError:
            raise NotMemberError("The other side could not prove its device key.") from None
        return Peer(NodeId(public), None, admitted=True)
