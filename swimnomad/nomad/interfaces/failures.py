"""Request errors and their HTTP status codes.

Source: nomad v1.0.4, nomad/structs/errors.go; command/agent/http.go, errCodeFromHandler.
"""

import re
from collections.abc import Sequence

from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.identifiers import uuid_problem

PERMISSION_DENIED = "Permission denied"
TOKEN_NOT_FOUND = "ACL token not found"
TOKEN_EXPIRED = "ACL token expired"
ACL_REFUSALS = (PERMISSION_DENIED, TOKEN_NOT_FOUND, TOKEN_EXPIRED)
"""Errors that map to HTTP status 403."""


class RequestFailed(OperationError):
    """A request failed. The message becomes the HTTP response body.

    Attributes:
        status: The HTTP status code, 500 by default.
    """

    def __init__(self, text: str, *, status: int = 500, may_have_happened: bool = False) -> None:
        super().__init__(text, may_have_happened=may_have_happened)
        self.status = status


class UnsupportedFeature(RequestFailed):
    """The request requires an unimplemented Nomad feature (status 501).

    Attributes:
        reason: The message without the status code that is embedded for RPC.
    """

    def __init__(self, feature: str) -> None:
        self.reason = f"swimnomad does not support {feature}; it implements part of Nomad 1.0.4"
        super().__init__(str(coded(501, self.reason)))


def role_missing() -> RequestFailed:
    """Return the error for a request that requires a role not enabled on this agent."""
    return RequestFailed("Invalid method", status=501)


def cannot_forward() -> RequestFailed:
    """Return the error for a request that cannot be forwarded because RPC is disabled."""
    return RequestFailed("rpc error: this agent cannot forward requests to other agents")


def coded(code: int, text: str) -> RequestFailed:
    """Return an error whose message embeds an HTTP status, so that it survives forwarding."""
    return RequestFailed(f"RPC Error:: {code},{text}")


def uncoded(failure: RequestFailed) -> RequestFailed:
    """Return the error without its embedded HTTP status."""
    return RequestFailed(re.sub(r"^RPC Error:: [0-9]+,", "", str(failure)))


def no_jobs() -> RequestFailed:
    """Return the error for a job request that is unsupported or requires fake jobs."""
    return coded(501, NO_JOBS)


NO_JOBS = (
    "swimnomad does not run jobs; real agents started with --fake-jobs only simulate "
    "registration, placement and deployment"
)


def permission_denied() -> RequestFailed:
    """Return the error for a caller that lacks a required permission."""
    return RequestFailed(PERMISSION_DENIED)


def token_not_found() -> RequestFailed:
    """Return the error for an unknown ACL token."""
    return RequestFailed(TOKEN_NOT_FOUND)


def token_expired() -> RequestFailed:
    """Return the error for an expired token."""
    return RequestFailed(TOKEN_EXPIRED)


def no_path_to_region() -> RequestFailed:
    """Return the error for a region with no known servers."""
    return RequestFailed("No path to region")


def no_leader() -> RequestFailed:
    """Return the error for a region without a leader."""
    return RequestFailed(NO_LEADER)


def no_servers() -> RequestFailed:
    """Return the error for a client with no known servers."""
    return RequestFailed("no servers")


NO_LEADER = "No cluster leader"


def node_failure(node_id: str) -> RequestFailed:
    """Return the error for a node ID that is malformed or not registered."""
    if problem := uuid_problem(node_id):
        return coded(500, f"node lookup failed: index error: {problem}")
    return coded(404, f'Unknown node "{node_id}"')


def errors_text(texts: Sequence[str]) -> str:
    """Format several errors as one message in the style of go-multierror."""
    count = "1 error" if len(texts) == 1 else f"{len(texts)} errors"
    return f"{count} occurred:\n" + "".join(f"\t* {text}\n" for text in texts) + "\n"
