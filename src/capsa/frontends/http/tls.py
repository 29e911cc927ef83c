"""TLS for the node's servers: selecting the certificate, and trusting it in capsa's own commands."""

from __future__ import annotations

import ssl
from pathlib import Path

from capsa.api.home.settings import HomeSettings, read_settings
from capsa.api.runtime import SystemClock
from capsa.errors import UsageError


def make_context(certificate: str, key: str | None) -> ssl.SSLContext:
    """Return a server's TLS context for a certificate file and a key file; raise `UsageError` if they are unusable."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        # Without the empty password, OpenSSL would prompt at the terminal if the key is encrypted.
        context.load_cert_chain(certificate, key, password="")
    except (OSError, ValueError) as error:
        raise UsageError(f"The certificate {certificate} cannot be used: {error}.", "See tls_certificate.") from None
    return context


def trust_own(root: Path, url: str) -> ssl.SSLContext | None:
    """Return a client's TLS context that trusts only the local node's certificate, or None for a plain HTTP URL.

    The host name is not checked, because the certificate need not name this computer.
    """
    if not url.startswith("https:"):
        return None
    certificate, _ = certificate_of(root, read_settings(root))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        first, end, _ = Path(certificate).read_text().partition("-----END CERTIFICATE-----")
        # Trust only the first certificate, because the rest of the chain has also signed other certificates.
        context.load_verify_locations(cadata=first + end)
    except (OSError, ValueError) as error:
        raise UsageError(f"The certificate {certificate} cannot be used: {error}.", "See tls_certificate.") from None
    return context


def certificate_of(root: Path, settings: HomeSettings) -> tuple[str, str | None]:
    """Return the paths of the TLS certificate and its key.

    If none is configured, a self-signed certificate is used, whose file also contains the key.
    """
    if settings.tls_certificate is not None:
        return settings.tls_certificate, settings.tls_key
    # Imported lazily, because few nodes need a self-signed certificate.
    from capsa.api.web.certificates import own_certificate

    return str(own_certificate(root, SystemClock()).path), None
