"""OpenSSL accepts issued certificates, and invalid requests are rejected."""

import subprocess
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa, x25519
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    KeySerializationEncryption,
    NoEncryption,
    PrivateFormat,
)

from swimnomad.errors import UsageError
from swimnomad.live.tls.authority import (
    CertificateRole,
    KeyPair,
    Validity,
    create_authority,
    create_certificate,
)
from tests.live.tls.pki import EXPIRED, NOW, VALID, Pki


def verify(pki: Pki, certificate: str, *options: str) -> str:
    """Return the output of `openssl verify` without the file name."""
    done = subprocess.run(
        ["openssl", "verify", "-x509_strict", *options, "-CAfile", pki.ca, certificate],
        capture_output=True,
        text=True,
        timeout=30,
    )
    return (done.stdout + done.stderr).replace(certificate, "").strip()


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("role", CertificateRole)
def test_openssl_accepts_certificates_for_all_roles(tmp_path: Path, role: CertificateRole) -> None:
    pki = Pki(tmp_path)
    certificate = pki.issue(role).certificate
    for name in (f"{role.value}.global.nomad", "localhost"):
        assert verify(pki, certificate, "-purpose", "sslclient", "-verify_hostname", name) == ": OK"
    assert verify(pki, certificate, "-verify_ip", "127.0.0.1") == ": OK"
    listens = verify(pki, certificate, "-purpose", "sslserver")
    assert (listens == ": OK") is (role is not CertificateRole.CLI)
    assert "unsuitable certificate purpose" in listens or role is not CertificateRole.CLI
    assert "hostname mismatch" in verify(pki, certificate, "-verify_hostname", "server.eu.nomad")


@pytest.mark.needs("openssl")
def test_different_ca_with_same_name_fails_verification(tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    pki, other = Pki(tmp_path), Pki(tmp_path / "other")
    assert "error" in verify(other, pki.issue().certificate)


def load(pair: KeyPair) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pair.certificate)


def test_extra_sans_are_appended_and_deduplicated() -> None:
    made = create_certificate(
        create_authority(VALID),
        VALID,
        role=CertificateRole.CLIENT,
        region="eu",
        dns_names=["*.example.org", "localhost", "a-b.c_d"],
        ip_addresses=["::1", "127.0.0.1", "10.0.0.1"],
    )
    alternatives = load(made).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert alternatives.get_values_for_type(x509.DNSName) == [
        "client.eu.nomad",
        "localhost",
        "*.example.org",
        "a-b.c_d",
    ]
    found = alternatives.get_values_for_type(x509.IPAddress)
    assert [str(address) for address in found] == ["127.0.0.1", "::1", "10.0.0.1"]


def test_unnamed_cas_get_distinct_names() -> None:
    subjects = {load(create_authority(VALID)).subject.rfc4514_string() for _ in range(3)}
    assert len(subjects) == 3
    assert all(subject.startswith("CN=Nomad Agent CA ") for subject in subjects)


def test_certificate_does_not_outlive_its_ca() -> None:
    authority = create_authority(Validity.days(NOW, 10))
    made = create_certificate(authority, Validity.days(NOW, 365), role=CertificateRole.SERVER)
    assert made.not_after == authority.not_after
    assert made.not_after == (NOW + timedelta(days=10)).replace(microsecond=0)


@pytest.mark.parametrize(
    ("role_region", "names", "addresses", "words"),
    [
        ("eu west", (), (), "'server.eu west.nomad' is not a valid DNS name"),
        ("é", (), (), "is not a valid DNS name"),
        ("", (), (), "'server..nomad' is not a valid DNS name"),
        ("x" * 64, (), (), "labels of 1 to 63"),
        ("x" * 60, (), (), "has 73 characters; at most 64"),
        ("global", ("a..b",), (), "'a..b' is not a valid DNS name"),
        ("global", (), ("127.0.0",), "'127.0.0' is not an IP address"),
    ],
)
def test_invalid_names_and_addresses_are_rejected(
    role_region: str, names: tuple[str, ...], addresses: tuple[str, ...], words: str
) -> None:
    with pytest.raises(UsageError) as caught:
        create_certificate(
            create_authority(VALID),
            VALID,
            role=CertificateRole.SERVER,
            region=role_region,
            dns_names=names,
            ip_addresses=addresses,
        )
    assert words in str(caught.value)


@pytest.mark.parametrize("name", ["x" * 65, "a\nb"])
def test_ca_name_must_be_a_single_line(name: str) -> None:
    with pytest.raises(UsageError, match="at most 64 printable characters"):
        create_authority(VALID, common_name=name)


def test_validity_beyond_maximum_date_is_rejected() -> None:
    with pytest.raises(UsageError, match="beyond the year 9999"):
        Validity.days(NOW, 10_000_000)


def pem(key: PrivateKeyTypes, encryption: KeySerializationEncryption | None = None) -> bytes:
    how = encryption or NoEncryption()
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, how)


def refusal(authority: KeyPair) -> str:
    with pytest.raises(UsageError) as caught:
        create_certificate(authority, VALID, role=CertificateRole.SERVER)
    return str(caught.value)


def test_unusable_ca_is_rejected_with_reason() -> None:
    authority, other = create_authority(VALID), create_authority(VALID)
    leaf = create_certificate(authority, VALID, role=CertificateRole.SERVER)
    key = ed25519.Ed25519PrivateKey.generate()
    encrypted = pem(key, BestAvailableEncryption(b"secret"))
    expected = {
        KeyPair(b"x", authority.key): "the CA certificate is not a valid PEM certificate",
        KeyPair(authority.certificate, b"x"): "the CA key is not a valid PEM private key",
        KeyPair(authority.certificate, encrypted): "the CA key is encrypted",
        KeyPair(authority.certificate, other.key): "the CA key does not match the CA cert",
        KeyPair(
            authority.certificate, pem(x25519.X25519PrivateKey.generate())
        ): "the CA key cannot sign",
        leaf: "the signing certificate is not a CA certificate",
        create_authority(EXPIRED): "the CA certificate expired on ",
    }
    for pair, words in expected.items():
        assert refusal(pair).startswith(words)


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("kind", ["rsa", "ed25519"])
def test_external_ca_signs_with_its_key_type(tmp_path: Path, kind: str) -> None:
    key: rsa.RSAPrivateKey | ed25519.Ed25519PrivateKey
    if kind == "rsa":
        key = rsa.generate_private_key(65537, 2048)
    else:
        key = ed25519.Ed25519PrivateKey.generate()
    (tmp_path / "key.pem").write_bytes(pem(key))
    line = (
        "openssl req -x509 -new -key key.pem -subj /CN=Elsewhere -days 9 -out ca.pem"
        " -addext keyUsage=critical,keyCertSign"
    )
    subprocess.run(
        line.split(),
        cwd=tmp_path,
        check=True,
        capture_output=True,
        timeout=30,
    )
    pki = Pki(tmp_path, "unused")
    pki.pair = KeyPair((tmp_path / "ca.pem").read_bytes(), pem(key))
    pki.ca = str(tmp_path / "ca.pem")
    made = pki.issue(name="made").certificate
    assert verify(pki, made) == ": OK"


def test_ca_without_key_identifier_is_accepted(tmp_path: Path) -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "Bare")])
    bare = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(7)
        .not_valid_before(VALID.not_before)
        .not_valid_after(VALID.not_after)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, None)
    )
    made = create_certificate(
        KeyPair(bare.public_bytes(Encoding.PEM), pem(key)), VALID, role=CertificateRole.SERVER
    )
    load(made).verify_directly_issued_by(bare)


def test_certificate_without_basic_constraints_is_not_a_ca() -> None:
    key, name = ed25519.Ed25519PrivateKey.generate(), x509.Name([])
    plain = (
        x509.CertificateBuilder(name, name, key.public_key(), 7)
        .not_valid_before(VALID.not_before)
        .not_valid_after(VALID.not_after)
        .sign(key, None)
    )
    text = refusal(KeyPair(plain.public_bytes(Encoding.PEM), pem(key)))
    assert text == "the signing certificate is not a CA certificate"
