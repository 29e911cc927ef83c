"""The TLS certificate that a node makes for itself, and the certificate authority that devices trust for it.

iOS can trust only an authority. This one signs one server certificate, and its private key is never stored, so nobody
can make it vouch for another site. Name constraints alone would not do: clients may ignore those of a trust anchor.

http.certificate   the server certificate, its key, and the authority's certificate, in PEM format
certificate.pem    the last certificate of that file: the authority's, or the self-signed one of an earlier release
"""

from __future__ import annotations

import ipaddress
import re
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

from capsa.platform.machine.own_addresses import own_hosts
from capsa.runtime import Clock
from capsa.stores.ownership import write_file

_FILE: Final = "http.certificate"
_PUBLIC_FILE: Final = "certificate.pem"
_VALIDITY: Final = timedelta(days=800)
"""The validity period of a new certificate. Phones reject certificates that are valid for more than 825 days."""
_RENEWAL_MARGIN: Final = timedelta(days=30)
_CLOCK_SKEW: Final = timedelta(days=1)
_HOST_NAME: Final = re.compile(r"[\w-]+(\.[\w-]+)*", re.ASCII)
"""The host names that may go into a certificate. Clients reject an authority that has a malformed name constraint."""
_SIGNS_CERTIFICATES: Final = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)
_FINGERPRINT_SIZE: Final = 8
"""Bytes of a fingerprint that people compare."""


class OwnCertificate(Struct, frozen=True):
    """The TLS certificate that the node has created for its own HTTPS servers."""

    path: Path
    """The PEM file with the certificate and its private key."""
    fingerprint: str
    """The first bytes of the certificate's SHA-256 fingerprint in hexadecimal, for people to compare."""


def own_certificate(root: Path, clock: Clock) -> OwnCertificate:
    """Return the node's own TLS certificate, creating a new certificate if it is missing or expires soon."""
    path, now = root / _FILE, datetime.fromtimestamp(clock.now(), UTC)
    certificate = None
    with suppress(OSError, ValueError):
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
    if (
        certificate is None
        or not certificate.not_valid_before_utc < now < certificate.not_valid_after_utc - _RENEWAL_MARGIN
    ):
        certificate, key, authority = _make(now)
        pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        write_file(path, certificate.public_bytes(Encoding.PEM) + pem + authority.public_bytes(Encoding.PEM))
        write_file(root / _PUBLIC_FILE, authority.public_bytes(Encoding.PEM))
    return OwnCertificate(path, certificate.fingerprint(hashes.SHA256())[:_FINGERPRINT_SIZE].hex(":").upper())


def public_certificate(root: Path, clock: Clock) -> Path:
    """Return a file with the certificate that other devices are to trust. It contains no private key."""
    certificate = x509.load_pem_x509_certificates(own_certificate(root, clock).path.read_bytes())[-1]
    write_file(path := root / _PUBLIC_FILE, certificate.public_bytes(Encoding.PEM))
    return path


def _make(now: datetime) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey, x509.Certificate]:
    """Return a server certificate for this computer's names and addresses, its key, and its authority's certificate."""
    key, authority_key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    own = socket.gethostname().removesuffix(".local")
    hosts = [x509.DNSName(host) for host in (own, f"{own}.local", "localhost") if _HOST_NAME.fullmatch(host)]
    addresses = [ipaddress.ip_address(host) for host in dict.fromkeys((*own_hosts(), "127.0.0.1", "::1"))]
    permitted = [*hosts, *(x509.IPAddress(ipaddress.ip_network(address)) for address in addresses)]
    key_id = x509.SubjectKeyIdentifier.from_public_key(authority_key.public_key())
    # A device may trust the authorities of several nodes, and lists them by name.
    issuer = _name(f"capsa {hosts[0].value[:40]} {key_id.digest[:4].hex()}")
    common = (
        x509.CertificateBuilder()
        .issuer_name(issuer)
        .not_valid_before(now - _CLOCK_SKEW)
        .not_valid_after(now + _VALIDITY)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    )
    authority = (
        common.subject_name(issuer)
        .public_key(authority_key.public_key())
        .serial_number(x509.random_serial_number())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_SIGNS_CERTIFICATES, critical=True)
        .add_extension(x509.NameConstraints(permitted, None), critical=True)
        .add_extension(key_id, critical=False)
    )
    server = (
        common.subject_name(_name("capsa node"))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([*map(x509.IPAddress, addresses), *hosts]), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id), critical=False)
    )
    return server.sign(authority_key, hashes.SHA256()), key, authority.sign(authority_key, hashes.SHA256())


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
