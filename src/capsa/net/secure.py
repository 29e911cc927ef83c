"""A channel protected by Noise: the handshake, then records.

On the wire each handshake message follows its length (2 bytes, big-endian), as each record does. Before the other
side has shown that it knows the network's secret, a channel holds no more than the 50 bytes in which it must do so;
the buffers for records are made after the handshake and grow with use. Memory for a large record is only borrowed.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from capsa.core.keys import Label
from capsa.core.meters import RecentRate
from capsa.core.wire.frames import LARGE_FRAME_SIZE_MAX, FrameReader, FrameWriter
from capsa.core.wire.records import (
    LARGE_LENGTH_SIZE,
    LARGE_PLAINTEXT_SIZE_MAX,
    LENGTH_SIZE,
    PLAINTEXT_SIZE_MAX,
    RECORD_SIZE_MAX,
    RECORDS_BEFORE_RENEWAL,
    TAG_SIZE,
    NoiseOpener,
    NoiseSealer,
)
from capsa.errors import ProtocolError
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.identity import PROOF_SIZE_MAX, Authenticator, Role
from capsa.net.memory import BulkMemory
from capsa.net.noise import Handshake, secret_of, static_public
from capsa.net.throttle import LimitedConnection

_KEY: Final = 32
_MESSAGE_SIZES_MAX: Final = (
    _KEY + TAG_SIZE,
    _KEY + _KEY + TAG_SIZE + PROOF_SIZE_MAX + TAG_SIZE,
    _KEY + TAG_SIZE + PROOF_SIZE_MAX + TAG_SIZE,
)
"""The maximum size of each of the three handshake messages. Every encrypted field adds a tag.

The first has an ephemeral key and an empty payload. The second has an ephemeral key, a static key and a proof of
identity. The third has a static key and a proof.
"""
_BUFFER_SIZE_MIN: Final = 16 * 1024
_BUFFER_SIZE_MAX: Final = 256 * 1024
_READ_AHEAD_SIZE: Final = 8 * 1024
"""The extra buffer space after a large record, so that the same read also brings the next record's length."""
FAST_RATE: Final = 16e6
"""The send rate, in bytes per second, from which large records are used. One of them then takes at most 65 ms."""
_MEASURED_SECONDS: Final = 0.25
_SLOW_SECONDS: Final = 0.25
"""If a write takes longer than this, the next ones are smaller."""
_WRITE_SIZE_MIN: Final = 8 * 1024
_WRITE_SIZE_FIRST: Final = 32 * 1024
"""The size of the first write of bulk data. It is small, because the bandwidth is still unknown."""
_WRITE_SIZE_WITHOUT_BULK: Final = 24 * 1024
_WRITE_SIZE_MAX: Final = 5 * RECORD_SIZE_MAX
_LARGE_SIZE: Final = LARGE_PLAINTEXT_SIZE_MAX + 32 * 1024


class SecureChannel(Channel):
    """A channel that is authenticated and encrypted with the Noise protocol (pattern XXpsk0).

    `static_private` is the process's key, and `ephemeral_private` must be used only once. An initiator uses `secret` as
    the pre-shared key, by default the network's newest secret. A responder accepts any secret that its authenticator
    knows.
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
        """The buffer for the next handshake message, of which `_end_at` bytes have arrived."""
        self._end_at = 0
        self._inbound: RecordDecryptor | None = None
        self._outbound: RecordEncryptor | None = None

    @property
    def is_receiving(self) -> bool:
        return super().is_receiving or (self._inbound is not None and self._inbound.is_in_record)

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
            self._send_handshake(b"")

    def _bytes_received(self, size: int) -> None:
        if self._handshake is not None:
            self._end_at += size
            self._read_handshake(self._handshake)
        elif (inbound := self._inbound) is not None:
            inbound.landed(size)
            if inbound.opener.used >= RECORDS_BEFORE_RENEWAL:
                self._owner.worn()

    def _next_bytes(self) -> memoryview:
        # The previous write may have ended the connection, which drops the encryptor.
        if (outbound := self._outbound) is None:
            return memoryview(b"")
        data = outbound.next(self._loop.time())
        if outbound.sealer.used >= RECORDS_BEFORE_RENEWAL:
            self._owner.worn()
        return data

    # --- handshake -------------------------------------------------------------------------------

    def _send_handshake(self, proof: bytes) -> None:
        assert self._handshake is not None and len(proof) <= PROOF_SIZE_MAX
        message = self._handshake.write(proof)
        self._step += 1
        self._write(memoryview(len(message).to_bytes(LENGTH_SIZE, "big") + message))

    def _read_handshake(self, handshake: Handshake) -> None:
        """Process the next handshake message once it is complete. No byte beyond that message is ever read."""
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
            handshake = self._handshake = self._handshake_for_older_secret(self._in[LENGTH_SIZE:]) or handshake
        proof = handshake.read(self._in[LENGTH_SIZE:])
        self._in = memoryview(bytearray(LENGTH_SIZE))
        self._end_at = 0
        step = self._step
        self._step += 1
        if step == 0:
            if proof:
                raise ProtocolError("The other side began its handshake with a payload.")
            self._send_handshake(self._authenticator.prove(self._role, self._static_public))
            return
        peer = self._authenticator.check(self._role.other, handshake.remote_static, proof)
        if step == 1:
            self._send_handshake(self._authenticator.prove(self._role, self._static_public))
        send_key, receive_key = handshake.split()
        limited = self._connection if isinstance(self._connection, LimitedConnection) else None
        self._outbound = RecordEncryptor(send_key, self._writer, self._memory, limited)
        self._inbound = RecordDecryptor(receive_key, self._reader, self._memory)
        self._handshake = None
        self._opened(peer)

    def _handshake_for_older_secret(self, message: memoryview) -> Handshake | None:
        """Return a handshake with the older secret that the other side began with; None if it took the newest."""
        # The factory is dropped after this use, because it holds the ephemeral private key.
        begin, self._begin_again = self._begin_again, None
        others = [secret for secret in self._authenticator.secrets if secret != self.secret]
        secret = secret_of(message, (self.secret, *others), self._prologue) if others else None
        if begin is None or secret is None or secret == self.secret:
            return None
        self.secret = secret
        return begin(secret=secret)


class RecordDecryptor:
    """The receiving half of a secure channel, which decrypts records and passes their plaintext to the frame reader."""

    def __init__(self, key: bytes, reader: FrameReader, memory: BulkMemory) -> None:
        self.opener = NoiseOpener(key)
        self.may_switch = True
        """Whether an empty record switches to large records. That may happen before the peer's hello is processed."""
        self._reader = reader
        self._memory = memory
        self._length_size = LENGTH_SIZE
        self._buffer = self._own = memoryview(bytearray(_BUFFER_SIZE_MIN))
        self._end = 0
        """The number of bytes of an incomplete record at the start of `_buffer`."""

    @property
    def is_in_record(self) -> bool:
        """Whether a record has begun, and is not complete yet."""
        return self._end > 0

    def room(self) -> memoryview:
        """Return the buffer into which the next bytes from the connection are to be read."""
        return self._buffer[self._end :]

    def landed(self, size: int) -> None:
        """Decrypt the records that `size` newly received bytes complete. Raises `ProtocolError` for invalid records."""
        data, start, end, awaited = self._buffer, 0, self._end + size, 0
        while (body := start + self._length_size) <= end:
            length = int.from_bytes(data[start:body], "big")
            if length < TAG_SIZE:
                raise ProtocolError("The other side sent a record shorter than its tag.")
            if length > LARGE_PLAINTEXT_SIZE_MAX + TAG_SIZE:
                raise ProtocolError(f"The other side sent a record of {length} bytes, which is too large.")
            if body + length > end:
                awaited = self._length_size + length
                break
            start = body + length
            self._open(data[body:start])
        self._end = end - start
        if start or awaited > len(data):
            self._buffer = self._buffer_for(awaited, bulk=end == len(data))
            self._buffer[: self._end] = data[start:end]

    def _buffer_for(self, record_size: int, *, bulk: bool) -> memoryview:
        if record_size > _BUFFER_SIZE_MAX:
            return self._memory.take(record_size + _READ_AHEAD_SIZE)
        if len(self._own) < _BUFFER_SIZE_MAX and (bulk or record_size > len(self._own)):
            self._own = memoryview(bytearray(_BUFFER_SIZE_MAX))
        return self._own

    def _open(self, body: memoryview) -> None:
        reader, size = self._reader, len(body) - TAG_SIZE
        if 0 < size <= len(reader.room):
            self.opener.open_into(reader.room[:size], body)
            reader.advance(size)
            return
        plain = self._memory.take(size)
        self.opener.open_into(plain, body)
        reader.feed(plain)
        if not size and self.may_switch:
            self._length_size, reader.frame_size_max = LARGE_LENGTH_SIZE, LARGE_FRAME_SIZE_MAX


class RecordEncryptor:
    """The sending half of a secure channel, which encrypts queued frames, and adapts its writes to the bandwidth.

    Large writes and records cost less CPU time, but a small message has to wait for the current write and frame to end.
    """

    def __init__(
        self, key: bytes, writer: FrameWriter, memory: BulkMemory, limited: LimitedConnection | None = None
    ) -> None:
        """Set up encryption with `key`. If the connection is throttled, pass it as `limited` to cap the write size."""
        self.sealer = NoiseSealer(key)
        self.may_switch = False
        """Whether the other side accepts large records."""
        self._writer = writer
        self._memory = memory
        self._limited = limited
        self._limit: int | None = None
        self._size = _WRITE_SIZE_FIRST
        self._size_max = _WRITE_SIZE_MAX
        self._is_starting = True
        """Whether no write has been slow yet. Until then, each full write that leaves at once doubles the size."""
        self._may_grow = False
        """Whether the last write had about the full size, and the connection has not reported a wait for it."""
        self._own = memoryview(b"")
        self._rate = RecentRate(_MEASURED_SECONDS)
        self._wrote_at = 0.0

    def next(self, now: float) -> memoryview:
        """Return the encrypted records for the next write, if any. Raises `ProtocolError` when the key is used up."""
        if not self._writer.pending:
            return self._own[:0]
        if self._may_grow:
            self._size = min(self._size * 2, self._size_max)
        if self._limited is not None and (limit := self._limited.write_size_max) != self._limit:
            self._limit = limit
            self._size = self._size_max = min(limit or _WRITE_SIZE_MAX, _WRITE_SIZE_MAX)
        fast = (
            self.may_switch and self._writer.bulky and self._size == _WRITE_SIZE_MAX and self._rate.at(now) >= FAST_RATE
        )
        data = self._encrypt_large() if fast else self._encrypt_normal()
        self._rate.note(len(data), now)
        self._wrote_at = now
        self._may_grow = self._is_starting and 2 * len(data) > self._size
        return data

    def left(self, now: float) -> None:
        """Adapt the write size to the time that the last write took.

        Call this when the connection is writable again.
        """
        took = now - self._wrote_at
        self._may_grow = False
        if took > _SLOW_SECONDS:
            self._is_starting = False
            self._size = min(max(self._size // 4, _WRITE_SIZE_MIN), self._size_max)
        elif took < _SLOW_SECONDS / 4:
            self._size = min(self._size * 2, self._size_max)

    def _encrypt_normal(self) -> memoryview:
        wanted = self._size if self._writer.bulky else min(_WRITE_SIZE_WITHOUT_BULK, self._size)
        if len(self._own) < wanted:
            self._own = memoryview(bytearray(wanted))
        self._writer.limit_frames(self._size)
        return self._fill(self._own[: self._size], 0, PLAINTEXT_SIZE_MAX)

    def _encrypt_large(self) -> memoryview:
        out = self._memory.take(_LARGE_SIZE)
        self._writer.limit_frames(len(out), large=True)
        at = self.sealer.switch_into(out) if self.sealer.length_size == LENGTH_SIZE else 0
        return self._fill(out, at, LARGE_PLAINTEXT_SIZE_MAX)

    def _fill(self, out: memoryview, at: int, plaintext_size_max: int) -> memoryview:
        """Encrypt queued frames into `out` from the offset `at`, while a normal record fits; return the filled part."""
        end = len(out) - self.sealer.length_size - TAG_SIZE
        last = end - min(PLAINTEXT_SIZE_MAX, end)
        while at <= last and (plaintext := self._writer.next(min(plaintext_size_max, end - at))):
            at += self.sealer.seal_into(out[at:], plaintext)
        return out[:at]
