"""What comes from a bucket, or a target, and the file with its key."""

from __future__ import annotations

from typing import Final
from zlib import crc32

from blake3 import blake3
from msgspec.structs import replace

from capsa.api.home.bucket_settings import check_endpoint, check_store, parse_credentials
from capsa.core.bucket.network_state import open_network_state, parse_names
from capsa.core.bucket.objects import decode_summary, parse_name
from capsa.core.bucket.writers import parse_writer
from capsa.core.targets.layout import Descriptor, parse_state_names
from capsa.core.targets.rclone_location import parse_rclone_location
from capsa.core.targets.sidecars import SHARD_SIZE, ShardIndex, decode_object, encode_sidecar, is_intact_sidecar
from capsa.core.targets.state import open_state
from capsa.stores.targets.remote.http2 import Http2Client
from capsa.stores.targets.remote.rclone_log import RcloneLog
from tests.fuzz.target import Target
from tests.fuzz.targets.notes import vectors_of

_VECTORS: Final = vectors_of("bucket")
_TARGET: Final = vectors_of("targets")
_FRAMES: Final = "000006040000000000 000400100000 000001010400000001 88 000003000100000001 616263"
"""Settings, the status 200, and a body."""
_NAME: Final = parse_name(_VECTORS["name"])
_OBJECT: Final = bytes.fromhex(_VECTORS["object"])
_STATE: Final = vectors_of("network_state")


def _summary(data: bytes) -> None:
    name = replace(_NAME, digest=blake3(data).hexdigest(16))  # the service chooses the name, too
    assert all(record.stop <= name.segment_size for record in decode_summary(name, data))


def _sidecar(data: bytes) -> None:
    """Whatever a sidecar says, an intact object stays as it is."""
    is_intact_sidecar(_NAME, data)
    fields = data[: SHARD_SIZE - 4]  # whoever has had the disk can compute its checksum, too
    ShardIndex.parse(_NAME, fields + crc32(fields).to_bytes(4, "little")).mismatches(range(1), _OBJECT)
    for number in (1, 2):
        decoded = decode_object(_NAME, {number: data[number * SHARD_SIZE :][:SHARD_SIZE]}, wrong={0: _OBJECT})
        assert decoded.data == _OBJECT and not decoded.patches


def _name(data: bytes) -> None:
    text = data.decode(errors="replace")
    assert str(parse_name(text) or parse_writer(text) or text) == text


def _descriptor(data: bytes) -> None:
    assert Descriptor.parse((descriptor := Descriptor.parse(data)).encode()) == descriptor


def _state(data: bytes) -> None:
    [[name]] = parse_state_names([_TARGET["name"]]).values()
    assert open_state(data, bytes.fromhex(_TARGET["key"]), name).founding == b"founding"


def _network_state(data: bytes) -> None:
    state = open_network_state(data, [bytes.fromhex(_STATE["secrets"][1])], *parse_names([_STATE["name"]]))
    assert [head.hex() for head in state.heads] == _STATE["heads"]


def _address(data: bytes) -> None:
    check = check_store if data.startswith(b"s") else check_endpoint
    assert check(checked := check(data.decode(errors="surrogateescape"))) == checked


def _rclone_location(data: bytes) -> None:
    location = parse_rclone_location(data.decode(errors="surrogateescape"))
    assert parse_rclone_location(str(location)) == location
    assert not location.remote.startswith("-") and not set(location.remote) & set(":,=/\\")


def _rclone_log(data: bytes) -> None:
    (log := RcloneLog()).add_line(data)
    assert "=" not in (message := log.explain_exit().message) and message.isprintable()


def _http2(data: bytes) -> None:
    client = Http2Client(lambda _: None)
    exchange = client.begin("GET", "/a", {}, body_size=0, size_max=3)
    for piece in (data[:20], data[20:]):
        client.receive(piece)
    assert not exchange.status or len(b"".join(exchange.body)) <= 3


def _credentials(data: bytes) -> None:
    assert parse_credentials(data).secret.isascii()


TARGETS: Final = [
    Target("summary of an object", _summary, lambda: [bytes.fromhex(_VECTORS["object"])[_NAME.segment_size :]], 1_000),
    Target("sidecar of an object", _sidecar, lambda: [b"".join(encode_sidecar(_NAME, [_OBJECT]))], 300),
    Target("name in a bucket", _name, lambda: [_VECTORS["name"].encode(), _VECTORS["marker"].encode()], 1_000),
    Target("descriptor of a target", _descriptor, lambda: [_TARGET["descriptor"].encode()], 1_000),
    Target("state on a target", _state, lambda: [bytes.fromhex(_TARGET["state"])], 1_000),
    Target("members in a bucket", _network_state, lambda: [bytes.fromhex(_STATE["sealed"])], 1_000),
    Target("address of a bucket", _address, lambda: [b"s3://pool/a/b", b"https://example.net:9000/s3"], 1_000),
    Target("location for rclone", _rclone_location, lambda: [b"rclone:my drive:/a/b"], 1_000),
    Target("frames from rclone", _http2, lambda: [bytes.fromhex(_FRAMES)], 1_000),
    Target("log of rclone", _rclone_log, lambda: [b'{"level":"error","msg":"bad token=SECRET","object":""}'], 1_000),
    Target("key of a bucket", _credentials, lambda: [b"[default]\naccess_key = a\nsecret_key = 'b' # c\n"], 1_000),
]
