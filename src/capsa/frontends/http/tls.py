"""TLS for the page and the API: the certificate that a home shows, and how its own commands recognise it."""

from __future__ import annotations

import ssl
from pathlib import Path

from capsa.api.home.settings import HomeSettings, read_settings
from capsa.api.runtime import SystemClock
from capsa.errors import UsageError


def make_context(certificate: str, key: str | None) -> ssl.SSLContext:
    """Return what encrypts answers with this certificate; `UsageError` if it cannot be used."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(certificate, key, password="")  # else OpenSSL asks for one at the terminal
    except (OSError, ValueError) as error:
        raise UsageError(f"The certificate {certificate} cannot be used: {error}.", "See tls_certificate.") from None
    return context


def trust_own(root: Path, url: str) -> ssl.SSLContext | None:
    """Return what knows a home's node at an `https` URL: by its certificate, which need not name this computer."""
    if not url.startswith("https:"):
        return None
    certificate, _ = certificate_of(root, read_settings(root))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        first, end, _ = Path(certificate).read_text().partition("-----END CERTIFICATE-----")
        context.load_verify_locations(cadata=first + end)  # those behind it signed other certificates, too
    except (OSError, ValueError) as error:
        raise UsageError(f"The certificate {certificate} cannot be used: {error}.", "See tls_certificate.") from None
    return context


def certificate_of(root: Path, settings: HomeSettings) -> tuple[str, str | None]:
    """Return the files of the certificate that the settings name, else of one that the home makes itself."""
    if settings.tls_certificate is not None:
        return settings.tls_certificate, settings.tls_key
    from capsa.api.web.certificates import own_certificate  # here, since few nodes need one

    return str(own_certificate(root, SystemClock()).path), None
