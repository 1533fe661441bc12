"""Reads the files of the `tls` block and names what is wrong with them.

OpenSSL reads them again by path. Its own errors do not name the cause, and it would ask for the
password of an encrypted key on the terminal.
"""

from __future__ import annotations

import codecs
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

from swimnomad.base.names import Value
from swimnomad.errors import ConfigError, error_text
from swimnomad.nomad.config.blocks import TlsConfig
from swimnomad.nomad.config.ciphers import split_suites

FILE_BYTES_MAX = 1024 * 1024


class OwnCertificate(Value, frozen=True):
    """A certificate of this agent, or of an authority that signed it. Times are UTC."""

    file: str
    not_before: datetime
    not_after: datetime


class TlsFiles(Value, frozen=True):
    """The files of a `tls` block, read and checked.

    `authorities` is the text of `ca_file`, empty if it is not set. `checksum` is the MD5 of all of
    them, in hexadecimal: Nomad shows it, to tell whether agents have the same files. `own` are the
    agent's certificate, those that come with it, and the authority of the last.
    """

    authorities: str
    checksum: str
    own: tuple[OwnCertificate, ...] = ()


def read_files(tls: TlsConfig) -> TlsFiles:
    """Read the files that are named, and check that they can be used together.

    Raises:
        ConfigError: Naming the key and the file, and what is wrong with it.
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
            # There may be an old and a new one of the same name.
            issuer = max(issuers, key=lambda one: one.not_valid_after_utc)
            own.append(_described(tls.ca_file, issuer))
    # Between certificates there may be anything: a byte-order mark, a name with an umlaut.
    return TlsFiles(authorities.decode("ascii", "ignore"), digest.hexdigest(), tuple(own))


def _read(key: str, path: str) -> bytes:
    try:
        with Path(path).open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        why = error_text(error) if isinstance(error, OSError) else str(error)
        raise ConfigError(f"{key} cannot be read: {path}: {why}") from None
    if len(data) > FILE_BYTES_MAX:
        raise ConfigError(f"{key} cannot be used: {path} has more than {FILE_BYTES_MAX} bytes")
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    if is_wide or (b"\r" in data and b"\n" not in data):
        found = "text in UTF-16" if is_wide else "lines that end with CR"
        allowed = "save the file as UTF-8 with lines that end with LF"
        raise ConfigError(
            f"{key} cannot be used: {path} has {found}, which OpenSSL cannot read; {allowed}"
        )
    return data


def _parse_certificates(key: str, path: str, data: bytes) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(data)
    except ValueError:
        text = f"{key} cannot be used: {path} holds no certificate in PEM form"
        raise ConfigError(text) from None


def _described(file: str, certificate: x509.Certificate) -> OwnCertificate:
    return OwnCertificate(file, certificate.not_valid_before_utc, certificate.not_valid_after_utc)


def _check_pair(tls: TlsConfig, certificate: x509.Certificate, key_data: bytes) -> None:
    try:
        private = load_pem_private_key(key_data, password=None)
    except TypeError:
        text = f"tls.key_file cannot be used: {tls.key_file} is encrypted with a password"
        raise ConfigError(text) from None
    except (ValueError, UnsupportedAlgorithm):
        text = f"tls.key_file cannot be used: {tls.key_file} holds no private key in PEM form"
        raise ConfigError(text) from None
    form = (Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    public = certificate.public_key()
    if private.public_key().public_bytes(*form) != public.public_bytes(*form):
        raise ConfigError(
            f"tls.key_file does not belong to tls.cert_file: the key in {tls.key_file} is not that "
            f"of the certificate in {tls.cert_file}"
        )
    suites = split_suites(tls.tls_cipher_suites)
    is_ecdsa = isinstance(public, ec.EllipticCurvePublicKey)
    if not suites or not (is_ecdsa or isinstance(public, rsa.RSAPublicKey)):
        return
    if not any(("_ECDSA_" in name) == is_ecdsa for name in suites):
        kind = "an ECDSA" if is_ecdsa else "an RSA"
        raise ConfigError(
            f"tls.tls_cipher_suites has no suite for {kind} key, which {tls.cert_file} has"
        )
