"""One-sentence explanations of TLS failures, for the log.

OpenSSL's messages do not say which end is at fault. In these, "the peer's certificate" was rejected
locally and "our certificate" was rejected by the peer.
"""

import ssl
from collections.abc import Iterator, Mapping

from swimnomad.errors import SwimnomadError

WRONG_ROLE = "invalid role or region for certificate"


class CertificateRefused(SwimnomadError):
    """The peer's certificate is valid but not authorized for this connection."""


UNKNOWN_AUTHORITY = "the peer's certificate is signed by an unknown authority"
NO_CERTIFICATE = "the peer presented no certificate"
EXPIRED = "the peer's certificate has expired"
NOT_YET_VALID = "the peer's certificate is not valid yet; check for clock skew"
NOT_TLS = "the peer does not speak TLS: received data that is not a TLS record"
PLAIN_HTTP = "the peer sent a plain HTTP request to a TLS port"
CLOSED = "the peer closed the connection"
"""Only the caller knows whether that happened in a handshake, or whether TLS was in use at all."""

# `cli.common.https` picks its hints by matching phrases in these messages.
_BY_VERIFY_CODE: Mapping[int, str] = {
    7: UNKNOWN_AUTHORITY,  # the CA name matches but the signature does not
    18: "the peer's certificate is self-signed and not trusted",
    19: UNKNOWN_AUTHORITY,
    20: UNKNOWN_AUTHORITY,
    21: UNKNOWN_AUTHORITY,
    9: NOT_YET_VALID,
    10: EXPIRED,
    23: "the peer's certificate is revoked",
    24: "the peer's certificate is signed by a certificate that is not a CA",
    26: "the peer's certificate has the wrong extended key usage: clients need clientAuth, "
    "servers need serverAuth",
    79: "the peer's certificate is signed by a certificate that is not a CA",
}
"""Messages by X509_V_ERR code (OpenSSL, include/openssl/x509_vfy.h)."""

_BY_REASON: Mapping[str, str] = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": NO_CERTIFICATE,
    "HTTP_REQUEST": PLAIN_HTTP,
    "HTTPS_PROXY_REQUEST": PLAIN_HTTP,
    "WRONG_VERSION_NUMBER": NOT_TLS,
    "UNKNOWN_PROTOCOL": NOT_TLS,
    "RECORD_LAYER_FAILURE": NOT_TLS,
    "PACKET_LENGTH_TOO_LONG": NOT_TLS,
    "BAD_RECORD_TYPE": NOT_TLS,
    "UNEXPECTED_EOF_WHILE_READING": CLOSED,
    "UNSUPPORTED_PROTOCOL": "the peer supports none of the enabled TLS versions",
    "VERSION_TOO_LOW": "the peer supports none of the enabled TLS versions",
    "NO_PROTOCOLS_AVAILABLE": "no TLS version is enabled",
    "NO_SHARED_CIPHER": "the peer offers none of the enabled cipher suites",
    "TLSV1_ALERT_UNKNOWN_CA": "the peer does not trust the authority that signed our certificate",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "the peer requires a client certificate",
    "SSLV3_ALERT_BAD_CERTIFICATE": "the peer refused our certificate",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "the peer reports that our certificate has expired",
    "SSLV3_ALERT_CERTIFICATE_REVOKED": "the peer reports that our certificate is revoked",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "the peer refused our certificate",
    "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE": "the peer does not support our certificate type",
    "SSLV3_ALERT_HANDSHAKE_FAILURE": "the peer refused the handshake: it requires a client "
    "certificate, or a TLS version or cipher suite that is not enabled",
    "TLSV1_ALERT_PROTOCOL_VERSION": "the peer does not allow our TLS version",
    "TLSV1_ALERT_INSUFFICIENT_SECURITY": "the peer does not allow our cipher suites",
    "TLSV1_ALERT_ACCESS_DENIED": "the peer denied access",
    "TLSV1_UNRECOGNIZED_NAME": "the peer does not recognize the requested server name",
}
"""Messages by OpenSSL reason code. The ALERT reasons are sent by the peer."""

_REFUSALS = frozenset(
    reason for reason in _BY_REASON if "ALERT" in reason or reason == "TLSV1_UNRECOGNIZED_NAME"
)


def describe_failure(error: BaseException, *, name: str = "") -> str:
    """Describe a failed connection, with or without TLS, in one sentence with no final period.

    Args:
        error: An `ssl.SSLError`, a `CertificateRefused`, or an exception caused by one, such as
            `trio.BrokenResourceError` or an httpx error.
        name: The name expected in the peer's certificate, if any.
    """
    for cause in _causes(error):
        match cause:
            case CertificateRefused():
                return str(cause)
            case ssl.SSLCertVerificationError():
                return _describe_verification(cause, name)
            case ssl.SSLEOFError() | ssl.SSLZeroReturnError():
                return CLOSED
            case ssl.SSLError():
                return _BY_REASON.get(_reason(cause), _raw(cause))
            case ConnectionResetError() | BrokenPipeError():
                return CLOSED
            case _:
                continue
    return _raw(error)


def is_refusal(error: BaseException) -> bool:
    """Return whether the peer aborted the handshake with a TLS alert.

    With TLS 1.3, a client sees the alert on its first read. It may already have sent a request, but
    the peer has not read it.
    """
    return any(
        isinstance(cause, ssl.SSLError) and _reason(cause) in _REFUSALS for cause in _causes(error)
    )


def unsent_alert(connection: object) -> bytes:
    """Return the alert left unsent in a broken `trio.SSLStream`, or b"" if there is none.

    The caller should send it on the underlying stream. Otherwise the peer sees only a closed
    connection and cannot log the reason.
    """
    # Trio has no public access to it.
    outgoing = getattr(connection, "_outgoing", None)
    return outgoing.read() if isinstance(outgoing, ssl.MemoryBIO) else b""


def tls_error_in(error: BaseException) -> ssl.SSLError | None:
    """Return the TLS error in an exception's chain of causes, or None.

    A plain EOF does not count, since it also occurs without TLS.
    """
    for cause in _causes(error):
        if isinstance(cause, ssl.SSLError) and not isinstance(cause, ssl.SSLEOFError):
            return cause
    return None


def _causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and its chain of causes, outermost first."""
    seen: list[BaseException] = []
    current: BaseException | None = error
    while current is not None and not any(current is other for other in seen):
        yield current
        seen.append(current)
        # Follow suppressed contexts too: httpcore suppresses all of them.
        current = current.__cause__ or current.__context__


def _describe_verification(error: ssl.SSLCertVerificationError, name: str) -> str:
    code: int = error.verify_code
    if code in (62, 64):  # a name or an IP address that is not in the certificate
        wanted = f" {name}" if name else f": {error.verify_message.rstrip('.')}"
        return f"the peer's certificate is not valid for the name{wanted}"
    return _BY_VERIFY_CODE.get(code, f"the peer's certificate is not valid: {error.verify_message}")


def _reason(error: ssl.SSLError) -> str:
    """Return OpenSSL's reason code, or "" if the error did not come from OpenSSL."""
    return getattr(error, "reason", None) or ""


def _raw(error: BaseException) -> str:
    if isinstance(error, ssl.SSLError) and (reason := _reason(error)):
        return reason.lower().replace("_", " ")
    return " ".join(str(error).split()) or type(error).__name__
