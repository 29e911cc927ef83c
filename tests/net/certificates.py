"""Certificates for the tests of TLS, each its own authority, made in a few milliseconds."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from capsa.net.tls import TlsFiles


def make_certificate(
    folder: Path, *addresses: str, valid: timedelta = timedelta(days=1), authority: TlsFiles | None = None
) -> TlsFiles:
    """Write a certificate for loopback or `addresses`, which ends `valid` from now, and its key, into one file.

    Trust it, too, or else the `authority` that signs it.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    name = issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "a node of the tests")])
    signer = key
    if authority:
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "a server of the tests")])
        signer = serialization.load_pem_private_key(Path(authority.certificate).read_bytes(), None)
    names = [x509.IPAddress(ip_address(address)) for address in addresses or ("127.0.0.1",)]
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - timedelta(days=30))
        .not_valid_after(now + valid)
        .add_extension(
            x509.SubjectAlternativeName(names),
            critical=False,
        )
        .add_extension(x509.BasicConstraints(ca=not authority, path_length=None), critical=True)
        .sign(signer, hashes.SHA256())
    )
    secret = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path = folder / "certificate.pem"
    path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM) + secret)
    return TlsFiles(certificate=str(path), authorities=authority.certificate if authority else str(path))
