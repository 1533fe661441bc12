"""TLS settings for connections to an HTTP API."""

import ssl
from pathlib import Path
from typing import NamedTuple

from swimnomad.errors import UsageError, error_text


class Trust(NamedTuple):
    """The TLS settings of a command. An empty string means that a setting is not given.

    Without `ca_cert` or the directory `ca_path`, the system's CAs are trusted. `server_name`
    replaces the URL's host for SNI and certificate verification. `skip_verify` disables
    verification.
    """

    ca_cert: str = ""
    client_cert: str = ""
    client_key: str = ""
    skip_verify: bool = False
    server_name: str = ""
    ca_path: str = ""

    @property
    def has_private_ca(self) -> bool:
        """Whether a certificate that verifies shows that its holder belongs to the cluster."""
        return bool(self.ca_cert or self.ca_path) and not self.skip_verify


OPTION_NAMES = Trust("--ca-cert", "--client-cert", "--client-key")


def make_context(trust: Trust, names: Trust = OPTION_NAMES) -> ssl.SSLContext:
    """Return an `SSLContext` configured from `trust`. Errors call the settings by their `names`.

    Raises:
        UsageError: A file cannot be used, or only one of certificate and key is given.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if trust.skip_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif trust.ca_cert:
        _trust_file(context, trust.ca_cert, names.ca_cert)
    elif trust.ca_path:
        _trust_directory(context, trust.ca_path, names.ca_path)
    else:
        context.load_default_certs()
    if bool(trust.client_cert) != bool(trust.client_key):
        given, missing = names.client_cert, names.client_key
        if trust.client_key:
            given, missing = missing, given
        raise UsageError(f"{given} requires {missing}")
    if trust.client_cert:
        _load_client_certificate(context, trust, names)
    return context


def _trust_file(context: ssl.SSLContext, path: str, name: str) -> None:
    _check_readable(name, path)
    # Like agents, trust every certificate in the file, even if it is not a root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        context.load_verify_locations(cafile=path)
    except OSError:
        raise UsageError(f"{name}: {path} contains no PEM certificate") from None


def _trust_directory(context: ssl.SSLContext, path: str, name: str) -> None:
    """Load every file, as Go programs do. OpenSSL itself would find only hashed file names."""
    files = [file for file in sorted(Path(path).rglob("*")) if file.is_file()]
    if not files:
        raise UsageError(f"{name}: {path} is not a directory with certificates")
    for file in files:
        _trust_file(context, str(file), name)


def _load_client_certificate(context: ssl.SSLContext, trust: Trust, names: Trust) -> None:
    certificate, key = trust.client_cert, trust.client_key
    _check_readable(names.client_cert, certificate)
    _check_readable(names.client_key, key)
    try:
        # Pass an empty password so that OpenSSL never prompts for one.
        context.load_cert_chain(certificate, key, password=lambda: "")
    except (OSError, ValueError) as error:
        if isinstance(error, ssl.SSLError) and error.reason == "KEY_VALUES_MISMATCH":
            why = "the key does not match the certificate"
        else:
            why = "expected a PEM certificate and an unencrypted PEM key"
        raise UsageError(
            f"{names.client_cert} {certificate} and {names.client_key} {key} cannot be used: {why}"
        ) from None


def _check_readable(name: str, path: str) -> None:
    """Raise `UsageError` for an unreadable file, because OpenSSL's errors omit the file name."""
    try:
        with Path(path).open("rb"):
            pass
    except OSError as error:
        raise UsageError(f"{name}: cannot read {path}: {error_text(error)}") from None
