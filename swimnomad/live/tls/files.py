"""Reading and validation of the PEM files named in the `tls` block.

OpenSSL reads the files again by path. They are checked here first because OpenSSL's errors are
vague, and it would prompt on the terminal for the password of an encrypted key.
"""

import hashlib
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_private_key,
)

from swimnomad.base.texts import is_utf16
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError, error_text
from swimnomad.nomad.config.blocks import TlsConfig
from swimnomad.nomad.config.ciphers import split_suites

FILE_BYTES_MAX = 1024 * 1024


class OwnCertificate(Value, frozen=True):
    """The source file and validity period (UTC) of a certificate in the agent's chain."""

    file: str
    not_before: datetime
    not_after: datetime


class TlsFiles(Value, frozen=True):
    """The files of a `tls` block, read and checked.

    `authorities` is the text of `ca_file`, or empty. `checksum` is the hex MD5 of all the files,
    which Nomad shows so that agents can be compared. `own` is the agent's certificate chain,
    including the issuing CA.
    """

    authorities: str
    checksum: str
    own: tuple[OwnCertificate, ...] = ()


def read_files(tls: TlsConfig) -> TlsFiles:
    """Read the configured PEM files and check that they are consistent.

    Raises:
        ConfigError: A file is unusable. The message names the key and the file.
    """
    digest = hashlib.md5(usedforsecurity=False)
    authorities = b""
    trusted: list[x509.Certificate] = []
    own: list[OwnCertificate] = []
    if tls.ca_file:
        authorities = _read("tls.ca_file", tls.ca_file)
        trusted = _parse_certificates("tls.ca_file", tls.ca_file, authorities)
        digest.update(authorities)
    if tls.cert_file and tls.key_file:
        certificate = _read("tls.cert_file", tls.cert_file)
        key = _read("tls.key_file", tls.key_file)
        digest.update(certificate)
        digest.update(key)
        chain = _parse_certificates("tls.cert_file", tls.cert_file, certificate)
        _check_pair(tls, chain[0], key)
        own = [_described(tls.cert_file, one) for one in chain]
        if issuers := [one for one in trusted if one.subject == chain[-1].issuer]:
            # During CA rotation, an old and a new CA may share a name.
            issuer = max(issuers, key=lambda one: one.not_valid_after_utc)
            own.append(_described(tls.ca_file, issuer))
    # Text between certificates may be non-ASCII, such as a BOM or an accented name.
    return TlsFiles(authorities.decode("ascii", "ignore"), digest.hexdigest(), tuple(own))


def _read(key: str, path: str) -> bytes:
    try:
        with Path(path).open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        why = error_text(error) if isinstance(error, OSError) else str(error)
        raise ConfigError(f"{key} cannot be read: {path}: {why}") from None
    if len(data) > FILE_BYTES_MAX:
        raise ConfigError(f"{key} cannot be used: {path} is larger than {FILE_BYTES_MAX} bytes")
    is_wide = is_utf16(data)
    if is_wide or (b"\r" in data and b"\n" not in data):
        found = "UTF-16 encoding" if is_wide else "CR line endings"
        allowed = "save the file as UTF-8 with LF line endings"
        raise ConfigError(
            f"{key} cannot be used: {path} has {found}, which OpenSSL cannot read; {allowed}"
        )
    return data


def _parse_certificates(key: str, path: str, data: bytes) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(data)
    except ValueError:
        text = f"{key} cannot be used: {path} contains no PEM certificate"
        raise ConfigError(text) from None


def _described(file: str, certificate: x509.Certificate) -> OwnCertificate:
    return OwnCertificate(file, certificate.not_valid_before_utc, certificate.not_valid_after_utc)


def _check_pair(tls: TlsConfig, certificate: x509.Certificate, key_data: bytes) -> None:
    try:
        private = load_pem_private_key(key_data, password=None)
    except TypeError:
        text = f"tls.key_file cannot be used: {tls.key_file} is encrypted with a password"
        raise ConfigError(text) from None
    except ValueError, UnsupportedAlgorithm:
        text = f"tls.key_file cannot be used: {tls.key_file} contains no PEM private key"
        raise ConfigError(text) from None
    form = (Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    public = certificate.public_key()
    if private.public_key().public_bytes(*form) != public.public_bytes(*form):
        raise ConfigError(
            f"tls.key_file does not match tls.cert_file: {tls.key_file} is not the key for "
            f"the certificate in {tls.cert_file}"
        )
    suites = split_suites(tls.tls_cipher_suites)
    is_ecdsa = isinstance(public, ec.EllipticCurvePublicKey)
    if not suites or not (is_ecdsa or isinstance(public, rsa.RSAPublicKey)):
        return
    if not any(("_ECDSA_" in name) == is_ecdsa for name in suites):
        kind = "an ECDSA" if is_ecdsa else "an RSA"
        raise ConfigError(
            f"tls.tls_cipher_suites has no suite for {kind} key, as used by {tls.cert_file}"
        )
