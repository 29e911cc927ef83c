"""The certificate that a node makes for itself, as a strict TLS client sees it."""

from __future__ import annotations

import hashlib
import ssl
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key

from capsa.api.runtime import SystemClock
from capsa.api.web.certificates import own_certificate, public_certificate
from capsa.frontends.http.tls import make_context, trust_own

CLOCK = SystemClock()


@pytest.fixture(autouse=True)
def computer(monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "ann")
    monkeypatch.setattr("capsa.api.web.certificates.own_hosts", lambda: ("192.168.1.2", "2001:db8::2"))


def trusting(path):
    context = ssl.create_default_context(cafile=path)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


def connect(context, path, host):
    """Shake hands in memory with a server that has this file; return the certificate that the client accepted."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(down, up, server_hostname=host)
    server = make_context(str(path), None).wrap_bio(up, down, server_side=True)
    for side in (client, server, client, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return client.getpeercert(binary_form=True)


def issue(host, key, issuer=None):
    """Return a certificate for a host that `key` has signed, and the key. Without an issuer, it is as 0.3.0 made it."""
    name, now = x509.Name.from_rfc4514_string("CN=capsa"), datetime.now(UTC)
    builder = x509.CertificateBuilder(
        issuer or name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(800)
    )
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host)]), critical=False)
    certificate = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
    return certificate, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


@pytest.mark.parametrize("host", ["ann", "ann.local", "localhost", "192.168.1.2", "2001:db8::2", "127.0.0.1", "::1"])
def test_a_device_that_trusts_the_authority_connects_and_sees_the_fingerprint(tmp_path, host):
    own = own_certificate(tmp_path, CLOCK)
    shown = connect(trusting(tmp_path / "certificate.pem"), own.path, host)
    assert hashlib.sha256(shown).digest().hex(":").upper().startswith(own.fingerprint)


@pytest.mark.parametrize("name", ["Anns-MacBook.local", "ann_pc", "x" * 63, "", "ann.", "my pc", "b\u00fcro", "*.net"])
def test_no_host_name_spoils_the_certificate(tmp_path, monkeypatch, name):
    monkeypatch.setattr("socket.gethostname", lambda: name)
    public = public_certificate(tmp_path, CLOCK)
    assert connect(trusting(public), tmp_path / "http.certificate", "localhost")
    constraints = x509.load_pem_x509_certificate(public.read_bytes()).extensions.get_extension_for_class(
        x509.NameConstraints
    )
    permitted = [one.value for one in constraints.value.permitted_subtrees]
    assert (name in permitted) == (name in ("Anns-MacBook.local", "ann_pc", "x" * 63))


def test_the_authority_is_one_for_ios_and_limited_to_this_computer(tmp_path):
    [authority] = x509.load_pem_x509_certificates(public_certificate(tmp_path, CLOCK).read_bytes())
    extension = authority.extensions.get_extension_for_class
    assert extension(x509.BasicConstraints).value == x509.BasicConstraints(ca=True, path_length=0)
    assert extension(x509.NameConstraints).critical
    assert {str(one.value) for one in extension(x509.NameConstraints).value.permitted_subtrees} == {
        *("ann", "ann.local", "localhost", "192.168.1.2/32", "2001:db8::2/128", "127.0.0.1/32", "::1/128")
    }


def test_the_only_stored_key_cannot_vouch_for_another_name(tmp_path):
    stored = own_certificate(tmp_path, CLOCK).path.read_bytes()
    assert sum(path.read_bytes().count(b"BEGIN PRIVATE KEY") for path in tmp_path.iterdir()) == 1
    key, chain = load_pem_private_key(stored, None), x509.load_pem_x509_certificates(stored)
    for issuer in chain:  # the name is within the constraints, so the refusal does not depend on them
        (tmp_path / "other").write_bytes(b"".join(issue("other.ann.local", key, issuer.subject)) + stored)
        with pytest.raises(ssl.SSLCertVerificationError):
            connect(
                ssl.create_default_context(cafile=tmp_path / "certificate.pem"), tmp_path / "other", "other.ann.local"
            )


def test_commands_know_their_own_node_and_no_other(tmp_path):
    (other := tmp_path / "other").mkdir()
    context = trust_own(tmp_path, "https://0.0.0.0:4748")
    assert connect(context, tmp_path / "http.certificate", "anywhere")
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(context, own_certificate(other, CLOCK).path, "ann")


def test_a_self_signed_certificate_stays_until_the_owner_deletes_it(tmp_path):
    certificate, key = issue("ann", ec.generate_private_key(ec.SECP256R1()))
    (path := tmp_path / "http.certificate").write_bytes(certificate + key)
    public = public_certificate(tmp_path, CLOCK)
    assert public.read_bytes() == certificate
    for context in (ssl.create_default_context(cafile=public), trust_own(tmp_path, "https://ann")):
        assert connect(context, own_certificate(tmp_path, CLOCK).path, "ann")
    path.unlink()
    own_certificate(tmp_path, CLOCK)
    assert public.read_bytes() != certificate
    assert connect(trusting(public), path, "ann")
