"""Join a network with an invite and fetch a file, with nothing of capsa.

    capsa --home ann invite | python tests/porting/client.py CAP > file

To write a node in another language, read this beside protocol.md and format.md in docs/specifications. It was written
from these pages alone; each part names the sections that it follows. It checks what a client must: that the node is the
expected one, and each block the one it asked for.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import socket
import sys
import time
from collections.abc import Iterator
from compression import zstd
from typing import Any, NamedTuple, Self

from blake3 import blake3
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec.msgpack import decode, encode

FAILURE, HELLO, ADMIT, GET = 1, 10, 16, 30  # codes of messages
MESSAGE_SIZE_MAX = 16 + 1024 * 1024 + 4 * 1024 * 1024
UNKNOWN_KIND = ["unknown_kind", "This client serves nothing.", ""]


# ---- format.md: Basics, Text ----


def lp(*parts: bytes) -> bytes:
    """Join the parts, each behind its length."""
    return b"".join(len(part).to_bytes(4, "big") + part for part in parts)


def digest(data: bytes) -> bytes:
    """Return what the pages call H."""
    return blake3(data).digest()


def read_text(scheme: str, text: str) -> bytes:
    """Return the data of an armoured text: an invite's or a cap's."""
    text = text.strip().removeprefix(scheme + ":").upper()
    data = base64.b32decode(text + "=" * (-len(text) % 8))
    data, checksum = data[:-4], data[-4:]
    if digest(lp(b"capsa/1 text checksum", scheme.encode(), data))[:4] != checksum:
        raise ValueError(f"this is no {scheme}, or has a typing error")
    return data


# ---- format.md: Signed values, Statements ----


def public(key: Ed25519PrivateKey | X25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()


def sign(kind: str, network: bytes, signer: Ed25519PrivateKey, body: list[Any]) -> bytes:
    """Return a signed value."""
    encoded = encode(body)
    signature = signer.sign(lp(b"capsa/1 sign " + kind.encode(), network, encoded))
    return encode([kind, network, public(signer), encoded, signature])


def enrol(kind: str, network: bytes, signer: Ed25519PrivateKey, named: Ed25519PrivateKey, rest: list[Any]) -> bytes:
    """Sign that the key `named` belongs to us, with its consent."""
    body = [public(named), *rest]
    consent = named.sign(lp(b"capsa/1 sign consent", kind.encode(), network, public(signer), encode([*body, b""])))
    return sign(kind, network, signer, [*body, consent])


class Identity(NamedTuple):
    """What a device needs to take part in a network."""

    network: bytes  # its id
    secret: bytes  # the network's, not ours
    device: Ed25519PrivateKey
    statements: list[bytes]  # that prove whose device this is


def accept(invite: Any, name: str) -> Identity:
    """Make a new owner with one device. Members know them once one of them has admitted them."""
    (_, founding, secret, *_), grant, seed, *_ = invite
    network = digest(encode(founding))
    one_time, owner, device = (
        Ed25519PrivateKey.from_private_bytes(seed),
        Ed25519PrivateKey.generate(),
        Ed25519PrivateKey.generate(),
    )
    now = int(time.time())  # may this member invite? no; until when is this valid? for ever
    join = enrol("grant", network, one_time, owner, [False, False, 0, now, name])
    certificate = enrol("certificate", network, owner, device, [now, name])
    return Identity(network, secret, device, [encode(grant), join, certificate])


# ---- protocol.md: Handshake (Noise_XXpsk0_25519_AESGCM_SHA256, the side that connects) ----


class Cipher:
    """A key, and the counter that is its nonce."""

    def __init__(self, key: bytes) -> None:
        self.aead = AESGCM(key)
        self.count = 0

    def nonce(self) -> bytes:
        self.count += 1
        return bytes(4) + (self.count - 1).to_bytes(8, "big")

    def seal(self, plain: bytes, aad: bytes = b"") -> bytes:
        return self.aead.encrypt(self.nonce(), plain, aad)

    def open(self, sealed: bytes, aad: bytes = b"") -> bytes:
        return self.aead.decrypt(self.nonce(), sealed, aad)


class Noise:
    """The state that both sides mix everything into: SymmetricState of the Noise specification."""

    def __init__(self, prologue: bytes) -> None:
        self.hash = self.chain = b"Noise_XXpsk0_25519_AESGCM_SHA256"  # just 32 bytes, so it is not hashed
        self.mix_hash(prologue)

    def derive(self, secret: bytes, count: int) -> list[bytes]:
        """Return `count` keys: HKDF of the specification."""
        key, keys = hmac.digest(self.chain, secret, "sha256"), [b""]
        for number in range(1, count + 1):
            keys.append(hmac.digest(key, keys[-1] + bytes([number]), "sha256"))
        return keys[1:]

    def mix_hash(self, data: bytes) -> None:
        self.hash = hashlib.sha256(self.hash + data).digest()

    def mix_key(self, secret: bytes) -> None:
        self.chain, key = self.derive(secret, 2)
        self.cipher = Cipher(key)

    def mix_psk(self, secret: bytes) -> None:
        self.chain, extra, key = self.derive(secret, 3)
        self.mix_hash(extra)
        self.cipher = Cipher(key)

    def seal(self, plain: bytes) -> bytes:
        sealed = self.cipher.seal(plain, self.hash)
        self.mix_hash(sealed)
        return sealed

    def open(self, sealed: bytes) -> bytes:
        plain = self.cipher.open(sealed, self.hash)
        self.mix_hash(sealed)
        return plain


def read(stream: socket.socket, size: int) -> bytes:
    """Read exactly so many bytes."""
    data = bytearray()
    while len(data) < size:
        if not (more := stream.recv(size - len(data))):
            raise ConnectionError("the node ended the connection")
        data += more
    return bytes(data)


def read_sized(stream: socket.socket) -> bytes:
    """Read a handshake message or a record: each follows its length."""
    return read(stream, int.from_bytes(read(stream, 2), "big"))


def send_sized(stream: socket.socket, data: bytes) -> None:
    stream.sendall(len(data).to_bytes(2, "big") + data)


def shake_hands(stream: socket.socket, me: Identity, node: bytes) -> tuple[Cipher, Cipher]:
    """Prove to the node who we are, and that it is `node`. Returns the keys for sending and for receiving."""
    noise = Noise(b"capsa/1" + me.network)
    static, ephemeral = X25519PrivateKey.generate(), X25519PrivateKey.generate()

    # psk, e
    noise.mix_psk(me.secret)
    noise.mix_hash(public(ephemeral))
    noise.mix_key(public(ephemeral))
    send_sized(stream, public(ephemeral) + noise.seal(b""))

    # e, ee, s, es
    message = read_sized(stream)
    their_ephemeral = X25519PublicKey.from_public_bytes(message[:32])
    noise.mix_hash(message[:32])
    noise.mix_key(message[:32])
    noise.mix_key(ephemeral.exchange(their_ephemeral))
    their_static = noise.open(message[32:80])
    noise.mix_key(ephemeral.exchange(X25519PublicKey.from_public_bytes(their_static)))
    device, signature, _ = decode(noise.open(message[80:]))
    if device != node:
        raise ConnectionError("another node answered")
    Ed25519PublicKey.from_public_bytes(device).verify(signature, session_message(me, "responder", their_static))

    # s, se
    sealed_static = noise.seal(public(static))
    noise.mix_key(static.exchange(their_ephemeral))
    signature = me.device.sign(session_message(me, "initiator", public(static)))
    proof = encode([public(me.device), signature, me.statements])
    send_sized(stream, sealed_static + noise.seal(proof))

    ours, theirs = noise.derive(b"", 2)
    return Cipher(ours), Cipher(theirs)


def session_message(me: Identity, role: str, static: bytes) -> bytes:
    return lp(b"capsa/1 sign session", me.network, role.encode(), static)


# ---- protocol.md: Records, Frames, Envelope and calls, Sessions ----


class Session:
    """An encrypted connection to one node, for one request at a time."""

    def __init__(self, host: str, port: int, me: Identity, node: bytes) -> None:
        self.stream = socket.create_connection((host, port), timeout=30)
        self.sending, self.receiving = shake_hands(self.stream, me, node)
        self.plain = b""  # received, and not yet read as frames
        self.large, self.total = b"", 0  # of a message that comes in several frames, and its length
        self.requests = 0
        self.call(HELLO, [1, 0.0, os.urandom(16), [], ""])  # no clock and no features: a guest, and no node

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stream.close()

    def call(self, code: int, fields: list[Any]) -> tuple[list[Any], bytes]:
        """Send a request. Returns the fields and the payload of its reply."""
        self.requests += 1
        self.send(1, code, self.requests, fields)
        while True:
            kind, code, request, fields, payload = self.receive()
            if kind == 1:  # a request of the node's: it takes us for a node, too
                self.send(2, FAILURE, request, UNKNOWN_KIND)
            elif code == FAILURE:
                raise RuntimeError(": ".join(fields[:2]))
            else:
                return fields, payload

    def send(self, kind: int, code: int, request: int, fields: list[Any]) -> None:
        """Send a message of at most 16 KiB: one frame in one record."""
        body = encode(fields)
        head = bytes([kind, 0]) + code.to_bytes(2, "big") + request.to_bytes(4, "big")
        message = head + len(body).to_bytes(4, "big") + bytes(4) + body
        frame = b"\x01" + len(message).to_bytes(3, "big") + message
        send_sized(self.stream, self.sending.seal(frame))

    def receive(self) -> tuple[int, int, int, list[Any], bytes]:
        """Return the next message: type, code, request, fields, payload."""
        message = self.receive_message()
        code, request, size = (int.from_bytes(message[a:b], "big") for a, b in ((2, 4), (4, 8), (8, 12)))
        return message[0], code, request, decode(message[16 : 16 + size]), message[16 + size :]

    def receive_message(self) -> bytes:
        """Put the frames of a message together. Small messages may come between the frames of a large one."""
        while True:
            kind, size = self.take(1)[0], int.from_bytes(self.take(3), "big")
            if kind == 1:
                return self.take(size)
            if kind == 2:
                self.total, self.large = int.from_bytes(self.take(4), "big"), b""
            self.large += self.take(size)
            if len(self.large) > min(self.total, MESSAGE_SIZE_MAX):
                raise ConnectionError("the node sent a message that is too long")
            if len(self.large) == self.total:
                return self.large

    def take(self, size: int) -> bytes:
        """Return the next bytes of the stream of frames, which records cut anywhere."""
        while len(self.plain) < size:
            self.plain += self.receiving.open(read_sized(self.stream))
        taken, self.plain = self.plain[:size], self.plain[size:]
        return taken


# ---- protocol.md: Handshake (a joining device), Messages between nodes ----


def join(invite: Any, name: str) -> Identity:
    """Become a member: the first session serves only Admit, and later ones everything."""
    me = accept(invite, name)
    with connect(invite, me) as session:
        (statements, *_), _ = session.call(ADMIT, [me.statements])
    return me._replace(statements=statements)


def connect(invite: Any, me: Identity) -> Session:
    """Open a session with the first node on the invite's card."""
    node, _, addresses, *_ = invite[0][3][0]
    host, port = addresses[0].removeprefix("tcp://").rsplit(":", 1)
    return Session(host, int(port), me, node)


def fetch(session: Session, block: bytes) -> bytes:
    """Return the block with this id."""
    _, data = session.call(GET, [block])
    if digest(data) != block:
        raise ValueError("the node sent something else")
    return data


# ---- format.md: Sealing, Files, Packs ----


def unseal(session: Session, kind: bytes, place: tuple[bytes, bytes, int, int]) -> bytes:
    """Return a chunk or a page: a piece of a pack, or a block of suite 1. Zeros may follow a chunk."""
    block_id, key, offset, stored = place
    block = fetch(session, block_id)
    if block[0] != (4 if stored else 1):
        raise ValueError("this client knows AES-256-GCM only")
    if stored:
        content = AESGCM(key).decrypt(block[1:13], block[offset : offset + stored], b"capsa/1 seal packed " + kind)
        return {0: bytes, 1: decompress}[content[0]](content[1:])
    plain = AESGCM(key).decrypt(bytes(12), block[1:], b"capsa/1 seal " + kind + block[:1])
    return plain[4 : 4 + int.from_bytes(plain[:4], "big")] if kind == b"page" else plain


def decompress(frame: bytes) -> bytes:
    """Return the bytes of a frame, up to the size of the largest chunk."""
    return zstd.ZstdDecompressor().decompress(frame, max_length=2 * 1024 * 1024)


def read_chunks(session: Session, entries: list[Any], height: int, own_id: bytes) -> Iterator[bytes]:
    """Yield the content of all chunks below the entries of a page in the block `own_id`, in order."""
    for block_id, key, length, codec, *more in entries:
        place = (block_id or own_id, key, *(more[:2] if codec == 1 else (0, 0)))
        if height:
            yield from read_chunks(session, decode(unseal(session, b"page", place))[1], height - 1, place[0])
        else:
            yield unseal(session, b"chunk", place)[:length]


def read_file(session: Session, cap: bytes) -> Iterator[bytes]:
    """Yield the content of the file that a cap names: version, id of the root page, its key, its place in a pack."""
    place = cap[1:33], cap[33:65], int.from_bytes(cap[65:69], "big"), int.from_bytes(cap[69:73], "big")
    *_, inline, height, entries = decode(unseal(session, b"page", place))[:13]
    yield inline
    yield from read_chunks(session, entries, height, place[0])


def main() -> None:
    """Read an invite from stdin, and write the file of the cap that is given to stdout."""
    invite, cap = decode(read_text("capsa-invite", sys.stdin.read())), read_text("capsa-cap", sys.argv[1])
    with connect(invite, join(invite, "Porter")) as session:
        sys.stdout.buffer.writelines(read_file(session, cap))


if __name__ == "__main__":
    main()
