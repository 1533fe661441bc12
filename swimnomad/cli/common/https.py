"""TLS settings for connections to an agent, and hints for TLS errors."""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import NamedTuple

from swimnomad.errors import UsageError, error_text
from swimnomad.live.tls.failures import NOT_TLS, describe_failure


class Trust(NamedTuple):
    """The TLS options of a command. An empty string means that the option is not set.

    Without `ca_cert`, the system's CAs are trusted. `server_name` replaces the URL's host for SNI
    and certificate verification. `skip_verify` disables verification.
    """

    ca_cert: str = ""
    client_cert: str = ""
    client_key: str = ""
    skip_verify: bool = False
    server_name: str = ""


def make_context(trust: Trust) -> ssl.SSLContext:
    """Return an `SSLContext` configured from `trust`.

    Raises:
        UsageError: A file cannot be used, or only one of certificate and key is given.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if trust.skip_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif trust.ca_cert:
        _trust_only(context, trust.ca_cert)
    else:
        context.load_default_certs()
    if bool(trust.client_cert) != bool(trust.client_key):
        given, missing = "--client-cert", "--client-key"
        if trust.client_key:
            given, missing = missing, given
        raise UsageError(f"{given} requires {missing}")
    if trust.client_cert:
        _load_client_certificate(context, trust.client_cert, trust.client_key)
    return context


def _trust_only(context: ssl.SSLContext, path: str) -> None:
    _check_readable("--ca-cert", path)
    # Like agents, trust every certificate in the file, even if it is not a root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        context.load_verify_locations(cafile=path)
    except OSError:
        text = f"--ca-cert: {path} contains no PEM certificate"
        raise UsageError(text) from None


def _load_client_certificate(context: ssl.SSLContext, certificate: str, key: str) -> None:
    _check_readable("--client-cert", certificate)
    _check_readable("--client-key", key)
    try:
        # Pass an empty password so that OpenSSL never prompts for one.
        context.load_cert_chain(certificate, key, password=lambda: "")
    except (OSError, ValueError) as error:
        if isinstance(error, ssl.SSLError) and error.reason == "KEY_VALUES_MISMATCH":
            why = "the key does not match the certificate"
        else:
            why = "expected a PEM certificate and an unencrypted PEM key"
        raise UsageError(
            f"--client-cert {certificate} and --client-key {key} cannot be used: {why}"
        ) from None


def _check_readable(option: str, path: str) -> None:
    """Raise `UsageError` for an unreadable file, because OpenSSL's errors omit the file name."""
    try:
        with Path(path).open("rb"):
            pass
    except OSError as error:
        raise UsageError(f"{option}: cannot read {path}: {error_text(error)}") from None


def explain(error: BaseException, host: str) -> str:
    """Return the cause of a TLS failure, with a hint about the option that may fix it.

    Args:
        error: An error that `tls_error_in` recognizes.
        host: The name expected in the agent's certificate.
    """
    why = describe_failure(error, name=host)
    hint = next((hint for words, hint in _HINTS if words in why), "")
    return f"{why} ({hint})" if hint else why


_HINTS = (
    ("signed by", "set --ca-cert or NOMAD_CACERT to the agent's CA certificate"),
    ("not valid for the name", "set --tls-server-name or NOMAD_TLS_SERVER_NAME to a valid name"),
    ("requires a client certificate", "set --client-cert and --client-key"),
    ("does not trust the authority", "is --client-cert signed by the agent's CA?"),
    (NOT_TLS, "try http:// instead of https://"),
)
"""Fragments of the messages from `describe_failure`, each with its hint."""
