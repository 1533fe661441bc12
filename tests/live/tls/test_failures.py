"""Messages for chained TLS errors."""

import ssl

import pytest

from swimnomad.live.tls.failures import (
    CertificateRefused,
    describe_failure,
    is_refusal,
    tls_error_in,
    unsent_alert,
)


def caused(cause: BaseException) -> Exception:
    try:
        raise RuntimeError("stream is broken") from cause
    except RuntimeError as error:
        return error


def tls_error(reason: str) -> ssl.SSLError:
    error = ssl.SSLError(1, f"[SSL: {reason}] some words (_ssl.c:1006)")
    error.reason = reason
    return error


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (CertificateRefused("no"), "no"),
        (caused(CertificateRefused("no")), "no"),
        (
            caused(tls_error("NO_SHARED_CIPHER")),
            "the peer offers none of the enabled cipher suites",
        ),
        (tls_error("SOME_NEW_REASON"), "some new reason"),
        (ssl.SSLError(1, "odd"), "odd"),
        (ssl.SSLEOFError(8, "eof"), "the peer closed the connection"),
        (caused(ConnectionResetError()), "the peer closed the connection"),
        (caused(ValueError("x\ny")), "stream is broken"),
        (ValueError(), "ValueError"),
    ],
)
def test_message_describes_underlying_cause(error: BaseException, text: str) -> None:
    assert describe_failure(error).startswith(text)


def test_cyclic_cause_chain_terminates() -> None:
    first, second = RuntimeError("first"), RuntimeError("second")
    first.__cause__, second.__cause__ = second, first
    assert describe_failure(first) == "first"
    assert tls_error_in(first) is None


def test_suppressed_context_counts_as_cause() -> None:
    """httpcore raises its errors this way."""
    error = RuntimeError("other")
    error.__context__ = tls_error("NO_SHARED_CIPHER")
    error.__suppress_context__ = True
    assert tls_error_in(error) is error.__context__


def test_unknown_verification_error_uses_openssl_message() -> None:
    error = ssl.SSLCertVerificationError(1, "[SSL: CERTIFICATE_VERIFY_FAILED]")
    error.verify_code, error.verify_message = 53, "unsupported name constraint type"
    text = "the peer's certificate is not valid: unsupported name constraint type"
    assert describe_failure(error) == text
    error.verify_code, error.verify_message = 64, "IP address mismatch, for 'a'."
    assert describe_failure(error).endswith("for the name: IP address mismatch, for 'a'")


def test_alert_counts_as_rejection_but_connection_close_is_not_a_tls_error() -> None:
    alert = tls_error("TLSV1_ALERT_UNKNOWN_CA")
    assert is_refusal(caused(alert))
    assert tls_error_in(caused(alert)) is alert
    assert not is_refusal(tls_error("NO_SHARED_CIPHER"))
    assert tls_error_in(ssl.SSLEOFError(8, "eof")) is None


def test_pending_alert_is_read_only_from_broken_stream() -> None:
    assert unsent_alert(object()) == b""
