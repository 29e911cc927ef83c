"""The certificate that a home makes for its page: encrypted, though no company has signed it.

http.certificate   the certificate and its key, in PEM format
"""

from __future__ import annotations

import ipaddress
import socket
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from msgspec import Struct

from capsa.api.home.node_factory import own_hosts
from capsa.runtime import Clock
from capsa.stores.ownership import write_file

_FILE: Final = "http.certificate"
_PUBLIC_FILE: Final = "certificate.pem"
_LASTS: Final = timedelta(days=800)
"""Phones take none that lasts longer than 825 days."""
_RENEWED: Final = timedelta(days=30)
_CLOCKS_DIFFER: Final = timedelta(days=1)
_SHOWN: Final = 8
"""Bytes of a fingerprint that people compare."""


class OwnCertificate(Struct, frozen=True):
    """The file with certificate and key, and how the certificate's SHA-256 fingerprint begins."""

    path: Path
    fingerprint: str


def own_certificate(root: Path, clock: Clock) -> OwnCertificate:
    """Return the certificate of a home; make it if there is none, or it ends soon."""
    path, now = root / _FILE, datetime.fromtimestamp(clock.now(), UTC)
    certificate = None
    with suppress(OSError, ValueError):
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
    if certificate is None or not certificate.not_valid_before_utc < now < certificate.not_valid_after_utc - _RENEWED:
        certificate, key = _make(now)
        pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        write_file(path, certificate.public_bytes(Encoding.PEM) + pem)
    return OwnCertificate(path, certificate.fingerprint(hashes.SHA256())[:_SHOWN].hex(":").upper())


def public_certificate(root: Path, clock: Clock) -> Path:
    """Return a file with the certificate of a home, without its key: programs that are to trust it get a copy."""
    certificate = x509.load_pem_x509_certificate(own_certificate(root, clock).path.read_bytes())
    write_file(path := root / _PUBLIC_FILE, certificate.public_bytes(Encoding.PEM))
    return path


def _make(now: datetime) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "capsa")])
    own = socket.gethostname()
    names: list[x509.GeneralName] = [
        x509.IPAddress(ipaddress.ip_address(host)) for host in (*own_hosts(), "127.0.0.1", "::1")
    ]
    names += [x509.DNSName(host) for host in (own, f"{own}.local", "localhost") if host.isascii()]
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCKS_DIFFER)
        .not_valid_after(now + _LASTS)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return certificate, key
