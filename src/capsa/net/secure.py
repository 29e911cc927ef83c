"""A channel protected by Noise: the handshake, then records.

On the wire each handshake message follows its length (2 bytes, big-endian), as each record does. Before the other
side has shown that it knows the network's secret, a channel holds no more than the 50 bytes in which it must do so;
the buffers for records are made after the handshake and grow with use.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from capsa.core.keys import Label
from capsa.core.wire.records import LENGTH_SIZE, RECORDS_WORN, TAG_SIZE
from capsa.errors import ProtocolError
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.identity import PROOF_SIZE_MAX, Authenticator, Role
from capsa.net.inbound import Inbound
from capsa.net.memory import BulkMemory
from capsa.net.noise import Handshake, secret_of, static_public
from capsa.net.outbound import Outbound
from capsa.net.throttle import LimitedConnection

_KEY: Final = 32
# The limits of the messages: e + empty payload; e, s + proof; s + proof (each AEAD adds a tag).
_MESSAGE_SIZES_MAX: Final = (
    _KEY + TAG_SIZE,
    _KEY + _KEY + TAG_SIZE + PROOF_SIZE_MAX + TAG_SIZE,
    _KEY + TAG_SIZE + PROOF_SIZE_MAX + TAG_SIZE,
)


class SecureChannel(Channel):
    """Noise_XXpsk0 over a connection; `static_private` is the process's key, `ephemeral_private` is used once.

    An initiator begins with `secret`, by default the newest; a responder takes any that its authenticator knows.
    """

    def __init__(
        self,
        owner: ChannelOwner,
        role: Role,
        authenticator: Authenticator,
        memory: BulkMemory,
        *,
        static_private: bytes,
        ephemeral_private: bytes,
        secret: bytes | None = None,
    ) -> None:
        super().__init__(owner, memory)
        self._loop = asyncio.get_running_loop()
        self._role = role
        self._authenticator = authenticator
        self._static_public = static_public(static_private)
        self._prologue = Label.PROLOGUE.encode() + authenticator.network
        begin = partial(
            Handshake,
            role is Role.INITIATOR,
            static_private=static_private,
            ephemeral_private=ephemeral_private,
            prologue=self._prologue,
        )
        self.secret = secret or authenticator.secret
        self._handshake: Handshake | None = begin(secret=self.secret)
        self._begin_again = begin if role is Role.RESPONDER else None
        self._step = 0
        self._memory = memory
        self._in = memoryview(bytearray(LENGTH_SIZE))
        """The next handshake message, of which `_end_at` bytes have come."""
        self._end_at = 0
        self._inbound: Inbound | None = None
        self._outbound: Outbound | None = None

    def agree(self, *, large: bool) -> None:
        if self._inbound is not None and self._outbound is not None:
            self._inbound.may_switch = self._outbound.may_switch = large

    def get_buffer(self) -> memoryview:
        return self._in[self._end_at :] if self._inbound is None else self._inbound.room()

    def writable(self) -> None:
        if self._outbound is not None:
            self._outbound.left(self._loop.time())
        super().writable()

    def _drop_buffers(self) -> None:
        super()._drop_buffers()
        self._in = memoryview(b"")
        self._inbound = self._outbound = None

    def _begin(self) -> None:
        if self._role is Role.INITIATOR:
            self._say(b"")

    def _landed(self, size: int) -> None:
        if self._handshake is not None:
            self._end_at += size
            self._handshake_landed(self._handshake)
        elif (inbound := self._inbound) is not None:
            inbound.landed(size)
            if inbound.opener.used >= RECORDS_WORN:
                self._owner.worn()

    def _next_bytes(self) -> memoryview:
        if (outbound := self._outbound) is None:  # the last write ended the connection
            return memoryview(b"")
        data = outbound.next(self._loop.time())
        if outbound.sealer.used >= RECORDS_WORN:
            self._owner.worn()
        return data

    # --- handshake -------------------------------------------------------------------------------

    def _say(self, proof: bytes) -> None:
        assert self._handshake is not None and len(proof) <= PROOF_SIZE_MAX
        message = self._handshake.write(proof)
        self._step += 1
        self._write(memoryview(len(message).to_bytes(LENGTH_SIZE, "big") + message))

    def _handshake_landed(self, handshake: Handshake) -> None:
        """Read exactly one handshake message, and no byte beyond it."""
        if self._end_at < len(self._in):
            return
        if len(self._in) == LENGTH_SIZE:
            size = int.from_bytes(self._in, "big")
            if not 0 < size <= _MESSAGE_SIZES_MAX[self._step]:
                raise ProtocolError("The other side sent a handshake message of a wrong length.")
            buffer = memoryview(bytearray(LENGTH_SIZE + size))
            buffer[:LENGTH_SIZE] = self._in
            self._in = buffer
            return
        if self._step == 0:
            handshake = self._handshake = self._begun_with(self._in[LENGTH_SIZE:]) or handshake
        proof = handshake.read(self._in[LENGTH_SIZE:])
        self._in = memoryview(bytearray(LENGTH_SIZE))
        self._end_at = 0
        step = self._step
        self._step += 1
        if step == 0:
            if proof:
                raise ProtocolError("The other side began its handshake with a payload.")
            self._say(self._authenticator.prove(self._role, self._static_public))
            return
        peer = self._authenticator.check(self._role.other, handshake.remote_static, proof)
        if step == 1:
            self._say(self._authenticator.prove(self._role, self._static_public))
        send_key, receive_key = handshake.split()
        limit = self._connection.write_size_max if isinstance(self._connection, LimitedConnection) else None
        self._outbound = Outbound(send_key, self._writer, self._memory, limit)
        self._inbound = Inbound(receive_key, self._reader, self._memory)
        self._handshake = None
        self._opened(peer)

    def _begun_with(self, message: memoryview) -> Handshake | None:
        """Return a handshake with the older secret that the other side began with; None if it took the newest."""
        begin, self._begin_again = self._begin_again, None  # it holds the ephemeral key
        others = [secret for secret in self._authenticator.secrets if secret != self.secret]
        secret = secret_of(message, (self.secret, *others), self._prologue) if others else None
        if begin is None or secret is None or secret == self.secret:
            return None
        self.secret = secret
        return begin(secret=secret)
