"""Prove in a handshake that this node belongs to the network, and check the proof of the other side."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Annotated

import msgspec
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.gossip.values import Statement, check_value
from capsa.core.ids import NodeId, OwnerId
from capsa.core.keys import DeviceKey, verify
from capsa.core.members.admission import check_joiner
from capsa.core.members.roster import PROOF_STATEMENTS_MAX, Roster
from capsa.core.members.statements import Certificate, Hash32, read_statement
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import IntegrityError, NotMemberError
from capsa.net.identity import PROOF_SIZE_MAX, Peer, Role, Standing, session_message
from capsa.node.members.membership import Members
from capsa.node.members.secrets import NetworkSecrets
from capsa.node.settings import NodeConfig
from capsa.runtime import Clock


class _Proof(msgspec.Struct, frozen=True, array_like=True):
    """The device, its signature of the session, and the statements that make it a member's (or a joiner's)."""

    device: Hash32
    signature: Annotated[bytes, Meta(min_length=64, max_length=64)]
    statements: Annotated[tuple[bytes, ...], Meta(max_length=PROOF_STATEMENTS_MAX)]


class Identity:
    """The `Authenticator` of a node; without `secrets` it knows the one that its home was made with."""

    def __init__(
        self, config: NodeConfig, members: Members, clock: Clock, secrets: NetworkSecrets | None = None
    ) -> None:
        self._device: DeviceKey = config.device
        self._config = config
        self._members = members
        self._clock = clock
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
        return (self._config.secret,) if self._secrets is None else self._secrets.all

    def is_member(self, peer: Peer) -> bool:
        return self._members.roster.owner_of(peer.node) is not None

    def standing(self, secret: bytes, features: Collection[str]) -> Standing:
        return Standing.CURRENT if self._secrets is None else self._secrets.standing(secret, features)

    def hear_secret(self, peer: Peer, secret: bytes) -> None:
        if self._secrets is not None:
            self._secrets.hear(peer, secret)

    def prove(self, role: Role, static_public: bytes) -> bytes:
        """Our membership, or, before we are admitted, what entitles us to be."""
        signature = self._device.sign(session_message(self.network, role, static_public))
        if self._members.admitted:
            statements = [encode_signed(signed) for signed in self._members.roster.proof(self.node)]
        else:
            statements = self._members.joiner_credentials()
        return encode(_Proof(self.node, signature, tuple(statements)))

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        """Who the other side is; `NotMemberError` unless it is a member's device, or a joiner that we may admit.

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
        values = [check_value(blob, self._config.network) for blob in blobs]
        statements = [value.signed for value in values if isinstance(value, Statement)]  # a later version may say more
        claimed = self._proven_alone(node, statements)
        if claimed is not None:
            roster = self._members.roster
            owner = None if roster.keeps_out(claimed, statements) else roster.supposing(statements).owner_of(node)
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
        """Return the owner whose device this is as far as these statements know; None if they do not make it one.

        A member's proof does. All that is known here, revocations above all, may only then have its say: to evaluate
        it costs much more, and whoever knows the network's secret can make us look at a proof.
        """
        try:
            return Roster.evaluate(self._config.network, statements).owner_of(node)
        except NotMemberError:  # the founding is missing
            return None

    def _certifier(self, node: NodeId, statements: list[Signed]) -> OwnerId | None:
        """The member who says with one certificate, and nothing else, that a device unknown so far is its own.

        So comes who lost all devices and has only the recovery phrase: how its owner was admitted it cannot show, but
        we know. A device that was revoked is known, and stays out.
        """
        if len(statements) != 1 or self._members.roster.was_admitted(node):
            return None
        body = read_statement(statements[0])
        signer = OwnerId(statements[0].signer)
        if not isinstance(body, Certificate) or body.device != node or not self._members.roster.is_member(signer):
            return None
        return self._members.roster.supposing(statements).owner_of(node)
