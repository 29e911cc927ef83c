"""The keystore file: an owner's master secret (entropy), optionally encrypted with a passphrase.

docs/specifications/format.md specifies the format.

Argon2id (RFC 9106) derives the key from the passphrase.
"""

from __future__ import annotations

import json
import re
import unicodedata
from dataclasses import dataclass
from typing import Final, Literal, TypeAlias

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id
from msgspec import Struct

from capsa.advice import advise
from capsa.core.ids import OwnerId, from_base32, to_base32
from capsa.core.keys import ENTROPY_SIZE, Label, OwnerKeys, length_prefixed
from capsa.core.text.charsets import decode_text
from capsa.errors import CapsaError, HomeError, LockedError, UsageError

KEYSTORE_SIZE_MAX: Final = 4096
"""The maximum size of a keystore file in bytes."""
PASSPHRASE_FILE_SIZE_MAX: Final = 2 * 4096 + 64
"""The maximum size of a passphrase file in bytes. It allows for UTF-16, a byte order mark and blank lines."""
PASSPHRASE_SIZE_MAX: Final = 4096
"""The maximum length of a passphrase, in bytes of UTF-8."""
SALT_SIZE: Final = 16
FORGOTTEN: Final = advise(
    "If you have forgotten it, set a new one with your 24 recovery words: `capsa passphrase --forgotten`",
    web="If you have forgotten it, set a new one with your 24 recovery words.",
)
"""The advice on how to replace a forgotten passphrase. It must follow a sentence about the passphrase."""
REWRITE_KEYSTORE: Final = advise(
    "Create the keystore again from your 24 recovery words: `capsa passphrase --forgotten`"
)
"""The advice for a keystore that is missing or damaged."""

_VERSION: Final = 1
_OPEN: Final = "none"
_SEALED: Final = "argon2id"
_SALT_SIZE_MAX: Final = 64
_KEY_SIZE: Final = 32
_TAG_SIZE: Final = 16
_NONCE: Final = bytes(12)
"""The AES-GCM nonce. It can be constant, because every new keystore has a new salt, and so a new key."""
_MEMORY_KIB_MAX: Final = 1024 * 1024
_PASSES_MAX: Final = 16
_LANES_MAX: Final = 16
_WORK_KIB_MAX: Final = 4 * 1024 * 1024
"""The limit on Argon2's memory times its passes, which amounts to a few seconds on a small machine."""
_MEMORY_KIB_A_LANE: Final = 8
"""The minimum memory that Argon2 requires for each lane (RFC 9106, section 3.1)."""
_UNTYPED: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u00ad\u200b\u2028\u2029\u2060\ufeff]")
"""Matches the characters that a new passphrase may not have: controls except the tab, and invisible ones."""


class KdfCost(Struct, frozen=True):
    """The Argon2id cost parameters: KiB of memory, passes over that memory, and parallel lanes."""

    memory_kib: int
    passes: int
    lanes: int

    def check(self) -> None:
        """Raise `HomeError` unless the Argon2 parameters are valid, and within the limits on memory and time."""
        if not (
            0 < self.lanes <= _LANES_MAX
            and 0 < self.passes <= _PASSES_MAX
            and _MEMORY_KIB_A_LANE * self.lanes <= self.memory_kib <= _MEMORY_KIB_MAX
            and self.memory_kib * self.passes <= _WORK_KIB_MAX
        ):
            raise HomeError(
                f"The keystore asks for {self.memory_kib} KiB of memory, {self.passes} passes and {self.lanes} lanes, "
                "which no version of capsa uses.",
                REWRITE_KEYSTORE,
            )


STANDARD: Final = KdfCost(memory_kib=64 * 1024, passes=3, lanes=4)
"""The default Argon2id parameters, which are the second recommended option of RFC 9106, section 4."""


@dataclass(frozen=True, slots=True, repr=False)
class OpenKeystore:
    """A keystore without a passphrase: anyone who can read it has the keys."""

    entropy: bytes

    def reveal(self, owner: OwnerId) -> bytes:
        """Return the master secret. Raises `HomeError` if it does not belong to the given owner."""
        return _checked(self.entropy, owner)

    def encode(self) -> bytes:
        """Return the keystore as it is stored."""
        return json.dumps({"version": _VERSION, "kdf": _OPEN, "entropy": to_base32(self.entropy)}).encode()


class SealedKeystore(Struct, frozen=True):
    """A keystore that is encrypted with a passphrase. All its fields, and its owner's id, are authenticated."""

    hardness: KdfCost
    salt: bytes
    sealed: bytes

    @classmethod
    def seal(
        cls, entropy: bytes, passphrase: str, *, owner: OwnerId, salt: bytes, hardness: KdfCost = STANDARD
    ) -> SealedKeystore:
        """Encrypt an owner's master secret with a passphrase, which takes about a tenth of a second.

        `salt` must be random, and used only once.

        Raises `UsageError` if the passphrase is unfit, `CapsaError` if there is not enough memory.
        """
        assert len(entropy) == ENTROPY_SIZE and SALT_SIZE <= len(salt) <= _SALT_SIZE_MAX
        key = _stretch(check_passphrase(passphrase), salt, hardness)
        return cls(hardness, salt, AESGCM(key).encrypt(_NONCE, entropy, _authenticated(hardness, salt, owner)))

    def reveal(self, owner: OwnerId, passphrase: str) -> bytes:
        """Decrypt the owner's master secret. This takes twice as long if the passphrase is not in normal form.

        Raises `LockedError` if the passphrase is wrong or anything was changed, `HomeError` if the entropy is another
        owner's, and the errors of `seal`.
        """
        for spelling in _spellings(passphrase):
            key = _stretch(spelling, self.salt, self.hardness)
            try:
                entropy = AESGCM(key).decrypt(_NONCE, self.sealed, _authenticated(self.hardness, self.salt, owner))
            except InvalidTag:
                continue
            return _checked(entropy, owner)
        raise LockedError("This passphrase does not unlock the keys.", FORGOTTEN)

    def encode(self) -> bytes:
        """Return the keystore as it is stored."""
        value = {
            "version": _VERSION,
            "kdf": _SEALED,
            "memory_kib": self.hardness.memory_kib,
            "passes": self.hardness.passes,
            "lanes": self.hardness.lanes,
            "salt": to_base32(self.salt),
            "sealed": to_base32(self.sealed),
        }
        return json.dumps(value).encode()


Keystore: TypeAlias = OpenKeystore | SealedKeystore


class _Kind(msgspec.Struct):
    """The fields of every keystore, whichever version wrote it."""

    version: int
    kdf: str


class _Open(msgspec.Struct, forbid_unknown_fields=True):
    version: Literal[1]
    kdf: Literal["none"]
    entropy: str

    def __repr__(self) -> str:
        return "_Open()"


class _Sealed(msgspec.Struct, forbid_unknown_fields=True):
    version: Literal[1]
    kdf: Literal["argon2id"]
    memory_kib: int
    passes: int
    lanes: int
    salt: str
    sealed: str


def parse_keystore(data: bytes) -> Keystore:
    """Parse a keystore file, without running its expensive key derivation.

    Raises `LockedError` if its version or kdf is unknown, `HomeError` if it is damaged or asks for absurd amounts of
    memory or time.
    """
    if len(data) > KEYSTORE_SIZE_MAX:
        raise _damaged()
    try:
        kind = msgspec.json.decode(data, type=_Kind)
        if (kind.version, kind.kdf) not in ((_VERSION, _OPEN), (_VERSION, _SEALED)):
            raise LockedError(
                "The keys are encrypted in a way that this version of capsa does not know.",
                "Update capsa.",
            )
        if kind.kdf == _OPEN:
            return OpenKeystore(_sized(msgspec.json.decode(data, type=_Open).entropy, ENTROPY_SIZE, ENTROPY_SIZE))
        stored = msgspec.json.decode(data, type=_Sealed)
        salt = _sized(stored.salt, SALT_SIZE, _SALT_SIZE_MAX)
        sealed = _sized(stored.sealed, ENTROPY_SIZE + _TAG_SIZE, ENTROPY_SIZE + _TAG_SIZE)
    # This also catches msgspec's errors, which are `ValueError`s.
    except ValueError:
        raise _damaged() from None
    hardness = KdfCost(stored.memory_kib, stored.passes, stored.lanes)
    hardness.check()
    return SealedKeystore(hardness, salt, sealed)


def check_passphrase(text: str) -> bytes:
    """Validate a passphrase, and encode it for key derivation as UTF-8 in Unicode's normal form C.

    Raises `UsageError` if it is empty, longer than `PASSPHRASE_SIZE_MAX`, or not Unicode.
    """
    if not text:
        raise UsageError("An empty passphrase protects nothing.", "Choose one of several words.")
    too_long = UsageError(f"A passphrase has at most {PASSPHRASE_SIZE_MAX} bytes.", "Choose a shorter one.")
    if len(text) > PASSPHRASE_SIZE_MAX:
        raise too_long
    try:
        passphrase = unicodedata.normalize("NFC", text).encode()
    except UnicodeEncodeError:
        raise UsageError(
            "The passphrase is not UTF-8.", "Type it in a UTF-8 terminal, or save it in a UTF-8 file."
        ) from None
    if len(passphrase) > PASSPHRASE_SIZE_MAX:
        raise too_long
    return passphrase


def _spellings(text: str) -> list[bytes]:
    """Return the forms in which a passphrase may have been used: the normal one, and the typed one if it differs.

    An older Python, whose Unicode tables lacked a character, left it as it was typed.
    """
    normal, typed = check_passphrase(text), text.encode()
    return [normal] if typed == normal or len(typed) > PASSPHRASE_SIZE_MAX else [normal, typed]


def _stretch(passphrase: bytes, salt: bytes, hardness: KdfCost) -> bytes:
    """Derive a key of 32 bytes from a passphrase."""
    hardness.check()
    try:
        return Argon2id(
            salt=salt,
            length=_KEY_SIZE,
            iterations=hardness.passes,
            lanes=hardness.lanes,
            memory_cost=hardness.memory_kib,
        ).derive(passphrase)
    except MemoryError:
        raise CapsaError(
            f"There is not enough memory to check the passphrase: {hardness.memory_kib // 1024} MiB are needed.",
            "Close other programs, then run the command again.",
        ) from None


def _authenticated(hardness: KdfCost, salt: bytes, owner: OwnerId) -> bytes:
    numbers = (_VERSION, hardness.memory_kib, hardness.passes, hardness.lanes)
    version, memory, passes, lanes = (number.to_bytes(4, "big") for number in numbers)
    return length_prefixed(Label.KEYSTORE.encode(), version, _SEALED.encode(), memory, passes, lanes, salt, owner)


def _checked(entropy: bytes, owner: OwnerId) -> bytes:
    if len(entropy) != ENTROPY_SIZE or OwnerKeys.from_entropy(entropy).owner != owner:
        raise HomeError("The keystore of this data directory belongs to another owner.", REWRITE_KEYSTORE)
    return entropy


def _sized(text: str, least: int, most: int) -> bytes:
    """Decode base32. Raises `ValueError` unless the number of bytes is within the given bounds."""
    data = from_base32(text)
    if not least <= len(data) <= most:
        raise ValueError("wrong length")
    return data


def _damaged() -> HomeError:
    return HomeError("The keystore of this data directory is damaged.", REWRITE_KEYSTORE)


def passphrases_in(text: str, exact: str | None = None) -> tuple[str, ...]:
    """Return the candidate passphrases in a text, likeliest first: its only line trimmed, untrimmed, and `exact`.

    Editors and shells add byte order marks, blank lines and spaces, which people do not type. `exact`, by default the
    whole text, is what earlier releases used as the passphrase, so existing keystores may need it.
    """
    lines = [line for line in re.split(r"[\r\n]+", text.removeprefix("\ufeff")) if line.strip()]
    trimmed = [lines[0].strip(), lines[0]] if len(lines) == 1 else []
    return tuple(dict.fromkeys((*trimmed, text if exact is None else exact)))


def check_new_passphrase(text: str) -> str:
    """Validate and return a new passphrase. Raises `UsageError` if it is invalid, blank or cannot be typed."""
    check_passphrase(text)
    if not text.strip():
        raise UsageError("A passphrase of spaces alone protects nothing.", "Choose one of several words.")
    if _UNTYPED.search(text):
        raise UsageError(
            "This passphrase has several lines, or an invisible character that cannot be typed.",
            "Choose one line of letters, digits, signs and spaces.",
        )
    return text


def passphrases_in_file(data: bytes, where: str) -> tuple[str, ...]:
    """Return the candidate passphrases in a file's content.

    Raises `UsageError` if the file is empty or too long. `where` names the file in that message.
    """
    if len(data) > PASSPHRASE_FILE_SIZE_MAX:
        raise UsageError(f"{where} is too long for a passphrase.", f"At most {PASSPHRASE_SIZE_MAX} bytes are allowed.")
    text = decode_text(data, where)
    if not text.strip():
        raise UsageError(f"{where} is empty, but should hold a passphrase.", "Check that it is the right file.")
    try:
        exact = data.removesuffix(b"\n").removesuffix(b"\r").decode()
    # Earlier releases refused a file in UTF-16, so no keystore can depend on its exact bytes.
    except UnicodeDecodeError:
        exact = text
    return passphrases_in(text, exact)
