"""TLS contexts and error messages for the transports that use TLS.

TLS only serves to pass through proxies and firewalls. Nodes always authenticate each other in the layer above it.
"""

from __future__ import annotations

import os
import ssl
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.errors import UsageError
from capsa.platform.machine.network import ca_bundle_paths, system_ca_certificates

HANDSHAKE_SECONDS: Final = 10.0
"""The timeout for a TLS handshake, and for a TLS shutdown."""

_EXPIRED: Final = ("its certificate has expired", "Renew it on that server. If this computer's clock is wrong, set it.")
_UNKNOWN: Final = (
    "its certificate is from an authority that this computer does not know",
    "Name the authority's file as tls_authorities in capsa.toml.",
)
_OTHER_NAME: Final = ("its certificate is for another name", "Use the name in the certificate.")
_FAULTS: Final = {
    9: ("its certificate is not valid yet", "If this computer's clock is wrong, set it."),
    10: _EXPIRED,
    18: _UNKNOWN,
    19: _UNKNOWN,
    20: _UNKNOWN,
    21: _UNKNOWN,
    62: _OTHER_NAME,
    64: _OTHER_NAME,
}
"""A description and a hint for each of OpenSSL's certificate verification errors (`X509_V_ERR_*`)."""
_PHRASES: Final = {
    "not yet valid": _FAULTS[9],
    "has expired": _EXPIRED,
    "self signed": _UNKNOWN,
    "local issuer": _UNKNOWN,
    "first certificate": _UNKNOWN,
    "Hostname Verification": _OTHER_NAME,
    "handshake failed": ("TLS failed there", "Check that this port is one for TLS."),
}
"""A description and a hint for each phrase in the TLS errors of libraries that have their own TLS, such as gRPC."""


class TlsFiles(Struct, frozen=True):
    """The paths of the PEM files for TLS. A path is empty if that file is not configured."""

    certificate: str = ""
    """The certificate chain that a listener presents to its clients."""
    key: str = ""
    """The certificate's private key. If it is empty, the key must be in the certificate's file."""
    authorities: str = ""
    """The certificate authorities that are trusted in addition to those of the system."""


def server_context(files: TlsFiles, address: str) -> ssl.SSLContext:
    """Return the TLS context for a listener. Raises `UsageError` if there is no usable certificate."""
    if not files.certificate:
        raise UsageError(
            f"{address} needs a certificate.",
            "Set tls_certificate and tls_key in capsa.toml, or listen without TLS behind a proxy that has one.",
        )
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        # With a password given, a locked key is an error rather than a question at the terminal.
        context.load_cert_chain(files.certificate, files.key or None, password="")
    except (OSError, ValueError) as error:
        raise UsageError(
            f"The certificate {files.certificate} cannot be used: {_reason(error)}.",
            "Set tls_certificate and tls_key to PEM files that belong together, the key without a passphrase.",
        ) from error
    return context


def client_context(files: TlsFiles) -> ssl.SSLContext:
    """Return the TLS context for outgoing connections. Raises `UsageError` if the authorities cannot be read.

    The context is cached until the authorities' files change. The first call may take 0.2 s, so call it in a thread.
    """
    bundle = _fallback_bundle()
    read = files.authorities, bundle, ssl.get_default_verify_paths().cafile
    return _client_context(files.authorities, bundle, tuple(_version(path) for path in read if path))


def _fallback_bundle() -> str:
    """Return the path of the system's CA bundle if OpenSSL finds no authorities by itself; otherwise empty."""
    known = ssl.get_default_verify_paths()
    is_set = known.openssl_cafile_env in os.environ or known.openssl_capath_env in os.environ
    if is_set or known.cafile or _hashed_certificates(known.capath):
        return ""
    return next((path for path in ca_bundle_paths() if _version(path)), "")


def _hashed_certificates(folder: str | None) -> list[Path]:
    """Return the CA certificates in a folder that have OpenSSL's hashed file names."""
    return sorted(Path(folder).glob("*.[0-9]")) if folder else []


@lru_cache(maxsize=4)
def _client_context(authorities: str, bundle: str, _versions: tuple[object, ...]) -> ssl.SSLContext:
    """Create and cache a client context, which takes 20 ms or more.

    `_versions` only serves as part of the cache key.
    """
    context = ssl.create_default_context()
    # The strict default would refuse an authority that plain `openssl req -x509` has made.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if bundle:
        # An unreadable bundle is ignored, as OpenSSL does with its own, so that the configured authorities still work.
        with suppress(OSError):
            context.load_verify_locations(bundle)
    if authorities:
        try:
            context.load_verify_locations(authorities)
        except (OSError, ValueError) as error:
            raise UsageError(
                f"The certificates in {authorities} cannot be used: {_reason(error)}.",
                "Set tls_authorities to a PEM file.",
            ) from error
    return context


def _version(path: str) -> tuple[int, ...]:
    """Return a fingerprint of a file's metadata that changes with the file; empty if the file does not exist."""
    try:
        status = Path(path).stat()
    except OSError:
        return ()
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns


def read_certificate(files: TlsFiles, address: str) -> tuple[bytes, bytes]:
    """Return the key and the certificate, for libraries with a TLS of their own; raises as `server_context`."""
    server_context(files, address)
    return Path(files.key or files.certificate).read_bytes(), Path(files.certificate).read_bytes()


def read_authorities(files: TlsFiles) -> bytes:
    """Return all certificates that are trusted, for libraries with a TLS of their own; raises as `client_context`."""
    client_context(files)
    known = ssl.get_default_verify_paths()
    bundle = known.cafile or _fallback_bundle()
    paths = [Path(bundle)] if bundle else _hashed_certificates(known.capath)
    if files.authorities:
        paths.append(Path(files.authorities))
    read = [stored] if (stored := system_ca_certificates()) else []
    for path in paths:
        # Some systems keep dangling links to certificates that were removed.
        with suppress(OSError):
            read.append(path.read_bytes())
    return b"\n".join(read)


def explain_text(text: str) -> tuple[str, str] | None:
    """Return a description and a hint for a library's error text about TLS; None if it is no known TLS error."""
    return next((fault for phrase, fault in _PHRASES.items() if phrase in text), None)


def explain(error: Exception) -> tuple[str, str]:
    """Return why a connection could not be made, and what to do about it."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return _FAULTS.get(error.verify_code, (f"its certificate is not valid: {error.verify_message}", ""))
    if isinstance(error, ssl.SSLError):
        return f"TLS failed there ({_reason(error)})", "Check that this port is one for TLS."
    return str(error), ""


def _reason(error: Exception) -> str:
    if isinstance(error, ssl.SSLError):
        return (error.reason or "no PEM file").replace("_", " ").lower()
    return (error.strerror if isinstance(error, OSError) else None) or str(error)
