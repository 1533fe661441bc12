"""Hints for TLS errors on a connection to an agent."""

from swimnomad.live.tls.failures import NOT_TLS, describe_failure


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
