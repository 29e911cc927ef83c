"""Prove in a handshake that this node belongs to the network, and check the proof of the other side."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import msgspec
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.gossip.values import Statement, check_value
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.keys import DeviceKey, verify
from capsa.core.members.admission import check_joiner
from capsa.core.members.cards import ContactCard
from capsa.core.members.roster import PROOF_STATEMENTS_MAX, Roster
from capsa.core.members.statements import Certificate, Hash32, read_statement
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import IntegrityError, NotMemberError
from capsa.net.identity import PROOF_SIZE_MAX, Peer, Role, SharedSecret, session_message
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.members.secrets import NetworkSecrets


class _Proof(msgspec.Struct, frozen=True, array_like=True):
    """The device, its signature of the session, and the statements that make it a member's (or a joiner's)."""

    device: Hash32
    signature: Annotated[bytes, Meta(min_length=64, max_length=64)]
    statements: Annotated[tuple[bytes, ...], Meta(max_length=PROOF_STATEMENTS_MAX)]


class GuestIdentity(SharedSecret):
    """Authenticates an invited user who has no data directory yet, and connects only to ask a question."""

    def __init__(self, device: DeviceKey, card: ContactCard, credentials: Sequence[Signed]) -> None:
        super().__init__(device, card.network, card.secret)
        self._card = card
        self._credentials = tuple(map(encode_signed, credentials))
        self._newer_secret: bytes | None = None

    @property
    def secret(self) -> bytes:
        return self._newer_secret or self._card.secret

    @property
    def secrets(self) -> Sequence[bytes]:
        return tuple(dict.fromkeys((self.secret, self._card.secret)))

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        """Remember the secret that a member hands to an admitted guest whose invite is older than that secret."""
        self._newer_secret = secret

    def prove(self, role: Role, static_public: bytes) -> bytes:
        signature = self._key.sign(session_message(self.network, role, static_public))
        return encode(_Proof(self.node, signature, self._credentials))

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        """Return who the other side is; `NotMemberError` unless its own proof shows that it is a member's device."""
        try:
            proof = decode(_Proof, payload, size_max=PROOF_SIZE_MAX)
            verify(proof.device, session_message(self.network, role, static_public), proof.signature)
            statements = _statements(proof.statements, self._card.network)
        except IntegrityError as error:
            raise NotMemberError(f"The other side could not prove that it is a member: {error.message}") from None
        owner = Roster.evaluate(self._card.network, statements).owner_of(NodeId(proof.device))
        if owner is None:
            raise NotMemberError("The other side is not a member of the network.")
        return Peer(NodeId(proof.device), owner, admitted=True)


def _statements(blobs: Sequence[bytes], network: NetworkId) -> list[Signed]:
    """Verify and return the membership statements of a handshake, ignoring values of unknown kinds."""
    values = [check_value(blob, network) for blob in blobs]
    return [value.signed for value in values if isinstance(value, Statement)]


class Identity(Component):
    """Authenticates a node's handshakes: proves its own membership, and verifies the membership of its peers."""

    def __init__(self, context: NodeContext, members: Members, secrets: NetworkSecrets) -> None:
        super().__init__(context)
        self._members = members
        self._secrets = secrets

    @property
    def node(self) -> NodeId:
        return self._config.node

    @property
    def network(self) -> bytes:
        return self._config.network

    @property
    def secret(self) -> bytes:
        return self.secrets[0]

    @property
    def secrets(self) -> Sequence[bytes]:
        return self._secrets.all

    def is_member(self, peer: Peer) -> bool:
        return self._members.roster.owner_of(peer.node) is not None

    def is_superseded(self, secret: bytes) -> bool:
        return self._secrets.is_superseded(secret)

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        self._secrets.hear(peer, secret)

    def prove(self, role: Role, static_public: bytes) -> bytes:
        """Return the proof of our membership or, before we are admitted, of our invite."""
        signature = self._config.device.sign(session_message(self.network, role, static_public))
        if self._members.admitted:
            statements = [encode_signed(signed) for signed in self._members.roster.proof(self.node)]
        else:
            statements = self._members.joiner_credentials()
        return encode(_Proof(self.node, signature, tuple(statements)))

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        """Return who the other side is; `NotMemberError` unless it is a member's device, or an admissible joiner.

        A device that its owner certified since the loss of all others is let in on that certificate alone.
        """
        try:
            proof = decode(_Proof, payload, size_max=PROOF_SIZE_MAX)
            verify(proof.device, session_message(self.network, role, static_public), proof.signature)
            return self._judge(role, NodeId(proof.device), proof.statements)
        except IntegrityError as error:
            raise NotMemberError(f"The other side could not prove that it is a member: {error.message}") from None

    def _judge(self, role: Role, node: NodeId, blobs: tuple[bytes, ...]) -> Peer:
        owner = self._members.roster.owner_of(node)
        if owner is not None:
            return Peer(node, owner, admitted=True)
        statements = _statements(blobs, self._config.network)
        claimed = self._proven_alone(node, statements)
        if claimed is not None:
            roster = self._members.roster
            owner = None if roster.is_banned(claimed, statements) else roster.supposing(statements).owner_of(node)
            if owner is None:
                raise NotMemberError("The other side is no longer a member.")
            self._members.learn_soon(blobs)
            return Peer(node, owner, admitted=True)
        if not self._members.admitted:
            raise NotMemberError("The other side is not a member of the network.")
        owner = self._certifier(node, statements) if role is Role.INITIATOR else None
        if owner is not None:
            self._members.learn_soon(blobs)
            return Peer(node, owner, admitted=True)
        request = check_joiner(self._members.roster, statements, int(self._clock.now()), admitter=self._config.node)
        if request.node != node:
            raise NotMemberError("A joiner's certificate is for another device.")
        return Peer(node, request.owner, admitted=False)

    def _proven_alone(self, node: NodeId, statements: list[Signed]) -> OwnerId | None:
        """Return a device's owner according to the given statements alone, or None if they do not prove membership.

        This cheap check precedes the much costlier one against all known statements and revocations, because any node
        with the network secret can submit a proof.
        """
        try:
            return Roster.evaluate(self._config.network, statements).owner_of(node)
        except NotMemberError:
            # The statements do not include the network's founding statement.
            return None

    def _certifier(self, node: NodeId, statements: list[Signed]) -> OwnerId | None:
        """Return the member who owns a new device that presents only that member's certificate; otherwise None.

        An owner who lost all devices has only the recovery phrase, and cannot show their admission; we know it
        already. A device that was revoked is known, and stays out.
        """
        if len(statements) != 1 or self._members.roster.was_admitted(node):
            return None
        body = read_statement(statements[0])
        signer = OwnerId(statements[0].signer)
        if not isinstance(body, Certificate) or body.device != node or not self._members.roster.is_member(signer):
            return None
        return self._members.roster.supposing(statements).owner_of(node)
