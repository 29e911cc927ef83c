"""Bugs in what keeps others from reading: keys, nonces, authenticated data, padding, names."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.violations import Invariant
from tests.mutants.mutant import Edit, Mutant, mutant

SECRETS: Final[tuple[Mutant, ...]] = (
    mutant(
        "a block's key does not depend on what it seals",
        {Invariant.ONE_PLAINTEXT},
        Edit(
            "core/encryption.py",
            """
    hasher.update(padded)
""",
            "\n",
        ),
    ),
    mutant(
        "all catalog roots are sealed with one key",
        {Invariant.ONE_PLAINTEXT},
        Edit(
            "core/catalog/heads.py",
            """
    return AESGCM(derive(keys.catalog, Label.CATALOG_ROOT, salt=root))
""",
            """
    return AESGCM(derive(keys.catalog, Label.CATALOG_ROOT, salt=b""))
""",
        ),
    ),
    mutant(
        "all secrets of private puts are sealed with one key",
        {Invariant.ONE_PLAINTEXT},
        Edit(
            "core/files/private.py",
            """
    return AESGCM(derive(keys.catalog, Label.PRIVATE_SECRET, salt=claim))
""",
            """
    return AESGCM(derive(keys.catalog, Label.PRIVATE_SECRET, salt=b""))
""",
        ),
    ),
    mutant(
        "a session uses a nonce twice",
        {Invariant.ONE_PLAINTEXT},
        Edit(
            "core/wire/records.py",
            """
        self._seal(count.to_bytes(12, "big"), plaintext, None, out[start:end])
        self.count = count + 1
""",
            """
        self._seal(count.to_bytes(12, "big"), plaintext, None, out[start:end])
""",
        ),
    ),
    mutant(
        "blocks are sealed without their label",
        {Invariant.READS_BACK},
        Edit(
            "core/encryption.py",
            """
    _AEADS[suite](key).encrypt_into(_NONCE, padded, _aad(label, suite), block[1:])
""",
            """
    _AEADS[suite](key).encrypt_into(_NONCE, padded, None, block[1:])
""",
        ),
    ),
    mutant(
        "the last chunk is padded with what was read before",
        {Invariant.READS_BACK},
        Edit(
            "client/encode/sealer.py",
            """
    plain[count:padded] = bytes(padded - count)
""",
            "\n",
        ),
    ),
    mutant(
        "a home's journal names keys in the open",
        {Invariant.NO_PLAINTEXT},
        Edit(
            "client/claim/journal.py",
            """
        hasher = blake3(path.encode(), key=self._name_key)
        if private:
            # The suffix contains a zero byte, which no path does, so the name cannot collide with that of another put.
            hasher.update(length_prefixed(b"", _PRIVATE))
        return hasher.digest()
""",
            """
        return path.encode().ljust(32)[:32]
""",
        ),
    ),
)
