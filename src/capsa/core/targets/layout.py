"""What is stored on a target, and under which names (docs/specifications/format.md, "A target").

    capsa-target/target.json                    the descriptor
    capsa-target/ID/states/PREFIX-NUMBER-TIME   a state: the newest one of a prefix is its last finished update
    capsa-target/ID/spare-states/               a copy of each state, under the same name
    capsa-target/ID/PREFIX/                     one computer's store, as in a bucket
    capsa-target/ID/PREFIX/parity/              a sidecar for each object, under the same name
    capsa-target/ID/PREFIX/reserve/             space that is given up when the target is full

All but the descriptor is below the target's id. So nothing is ever written to another disk that takes its place.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from typing import Annotated, Final

import msgspec
from blake3 import blake3
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.bucket.objects import OBJECTS, ObjectName, parse_name
from capsa.core.bucket.writers import parse_writer
from capsa.errors import FormatError, HomeError

FOLDER: Final = "capsa-target"
DESCRIPTOR: Final = f"{FOLDER}/target.json"
DESCRIPTOR_COPY: Final = f"{DESCRIPTOR}.copy"
DESCRIPTOR_SIZE_MAX: Final = 4096
STATES: Final = "states"
SPARES: Final = "spare-states"
SIDECARS: Final = "parity"
RESERVE: Final = "reserve"
PROBE: Final = "probe-"
"""How the name of a file begins that exists for a moment, to find out whether two locations lead to one folder."""
VERSION: Final = 1
CONVERTED_VERSION: Final = 2
"""The version of a target whose owner has changed networks, so that it may have the records of several networks."""
ID_SIZE: Final = 8
NAME_SIZE_MAX: Final = 64
README_NAME: Final = "README.txt"
README: Final = (
    b"This folder is an encrypted backup, made by capsa. Do not change or delete anything in it.\r\n"
    b"To get the files back, install capsa, run 'capsa recover --from FOLDER', and type the 24 recovery words.\r\n"
)
_STATE_NAME: Final = re.compile(rf"{STATES}/([0-9a-f]{{16}})-(\d{{10}})-(\d{{12}})", re.ASCII)
_NUMBER_MAX: Final = 10**10 - 1
UNFINISHED: Final = ".part"
"""The suffix of a file on a target while the file is still being written."""
_UNFINISHED_NAME: Final = re.compile(rf"(.+)\.\d+-\d+{re.escape(UNFINISHED)}", re.ASCII)
_RESERVE_NAME: Final = re.compile(rf"{RESERVE}/(0|[1-9]\d{{0,8}})", re.ASCII)
_Hex = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]


def is_target_id(name: str) -> bool:
    """Whether a name has the form of a target's id."""
    return re.fullmatch(rf"[0-9a-f]{{{2 * ID_SIZE}}}", name) is not None


class _Versioned(Struct):
    version: int


class Descriptor(Struct, frozen=True):
    """The content of `target.json`, which identifies a target, its owner and its network. Ids are hexadecimal."""

    version: int
    id: Annotated[str, Meta(pattern=rf"\A[0-9a-f]{{{2 * ID_SIZE}}}\Z")]
    name: Annotated[str, Meta(min_length=1, max_length=NAME_SIZE_MAX)]
    owner: _Hex
    network: _Hex
    bin_days: Annotated[int, Meta(ge=1, le=3650)]
    """For how long removed files stay, whatever the settings of a computer that uses the target say."""

    @property
    def folder(self) -> str:
        """Return the path of the folder with all the target's data, which is named after the target's id."""
        return f"{FOLDER}/{self.id}"

    def encode(self) -> bytes:
        fields = msgspec.to_builtins(self)
        return msgspec.json.format(msgspec.json.encode(fields | {"checksum": _checksum(fields)})) + b"\n"

    @staticmethod
    def parse(data: bytes) -> Descriptor:
        """Parse a target's descriptor. Raises `FormatError` if it is damaged, and `HomeError` for a newer format.

        Anybody can write a descriptor, and its name appears in messages and notifications. So each character of the
        name that is not printable is replaced with an underscore.
        """
        try:
            if msgspec.json.decode(data, type=_Versioned).version > CONVERTED_VERSION:
                raise HomeError("This target was written by a newer capsa.", "Update capsa on this computer.")
            fields = msgspec.json.decode(data)
            if fields.pop("checksum", None) == _checksum(fields):
                found = msgspec.convert(fields, Descriptor)
                return replace(found, name="".join(one if one.isprintable() else "_" for one in found.name))
        except msgspec.MsgspecError, UnicodeError, RecursionError:
            pass
        raise FormatError(f"The file {DESCRIPTOR} is damaged.")


def _checksum(fields: dict[str, object]) -> str:
    """Return the checksum of a descriptor's fields.

    Without it, a flipped bit in an id would leave valid JSON, and make the target somebody else's.
    """
    return blake3(msgspec.json.encode(fields, order="sorted")).hexdigest(8)


class StateName(Struct, frozen=True, order=True):
    """The parsed name of a state file, which records one finished update of a target."""

    prefix: str
    """The shortened id of the computer that wrote the state, which also names its folder on the target."""
    number: int
    """The sequence number of the recorded update among one computer's updates of the target."""
    time: int
    """The Unix time of the update, by the writer's clock."""

    def __str__(self) -> str:
        return f"{STATES}/{self.prefix}-{self.number:010}-{self.time:012}"


def parse_state_name(text: str) -> StateName | None:
    """Parse the name of a target's state file; None for any other name."""
    match = _STATE_NAME.fullmatch(text)
    return StateName(match[1], int(match[2]), int(match[3])) if match else None


def parse_state_names(names: Iterable[str]) -> dict[str, list[StateName]]:
    """Group a target's state files by the computer (prefix) that wrote them, oldest first. Ignore other names."""
    found: dict[str, list[StateName]] = {}
    for name in sorted(filter(None, map(parse_state_name, names))):
        found.setdefault(name.prefix, []).append(name)
    return found


def next_state_name(prefix: str, last: StateName | None, taken: Container[int], now: int) -> StateName:
    """Return the name for the state file that records a computer's next update of a target.

    It sorts after `last`, the last authentic state file. Numbers that are `taken` by files directly after that are left
    out. Such a file may be a state that cannot be read at the moment, which would hide the new one later. A file with
    any other number has no influence.
    """
    number = last.number + 1 if last else 1
    while number in taken:
        number += 1
    # No reader would accept a longer number, so further states are ordered by their time.
    if last and number > _NUMBER_MAX:
        return StateName(prefix, _NUMBER_MAX, max(now, last.time + 1))
    return StateName(prefix, number, now)


def parse_object_path(path: str) -> ObjectName | None:
    """Return the name of the object at a path below a target's id; None for any other file."""
    return parse_name(path.partition("/")[2])


def parity_path(path: str) -> str:
    """Return the path of an object's parity file, or of a state file's spare copy, within the target's folder."""
    first, *_, name = path.split("/")
    return f"{SPARES}/{name}" if first == STATES else f"{first}/{SIDECARS}/{name}"


def protected_path(path: str) -> str | None:
    """Return the path of the file that a parity file or spare copy protects; None for any other path."""
    folder, _, name = path.rpartition("/")
    prefix, _, subfolder = folder.partition("/")
    if folder == SPARES:
        return f"{STATES}/{name}"
    return f"{prefix}/{OBJECTS}/{name}" if subfolder == SIDECARS else None


def prefix_of(name: str) -> str | None:
    """Return the id prefix of the computer to which a file on a target belongs; None for a foreign file.

    An unfinished file belongs to the same prefix as the file that it was to become.
    """
    if unfinished := _UNFINISHED_NAME.fullmatch(name):
        name = unfinished[1]
    name = protected_path(name) or name
    if state := parse_state_name(name):
        return state.prefix
    prefix, _, rest = name.partition("/")
    try:
        is_known = parse_name(rest) or _RESERVE_NAME.fullmatch(rest) or parse_writer(rest)
    # The file is the writer marker of a newer release, so it is treated as foreign.
    except HomeError:
        return None
    return prefix if is_known and re.fullmatch("[0-9a-f]{16}", prefix) else None
