"""Why a request to an agent was not done, with the status that HTTP gives it.

Source: nomad v1.0.4, nomad/structs/errors.go; command/agent/http.go, errCodeFromHandler.
"""

from __future__ import annotations

import re

from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.identifiers import uuid_flaw

PERMISSION_DENIED = "Permission denied"
TOKEN_NOT_FOUND = "ACL token not found"
TOKEN_EXPIRED = "ACL token expired"
ACL_REFUSALS = (PERMISSION_DENIED, TOKEN_NOT_FOUND, TOKEN_EXPIRED)
"""The errors that have status 403."""


class RequestFailed(OperationError):
    """A request that the agent did not carry out; the text is the body of the answer.

    Attributes:
        status: HTTP status; 500 unless the failure has one of its own.
    """

    def __init__(self, text: str, *, status: int = 500, may_have_happened: bool = False) -> None:
        super().__init__(text, may_have_happened=may_have_happened)
        self.status = status


class UnsupportedFeature(RequestFailed):
    """A request that needs a Nomad feature which is not implemented; status 501.

    Attributes:
        reason: The message without the status code that carries it across RPC.
    """

    def __init__(self, feature: str) -> None:
        self.reason = f"swimnomad does not support {feature}; it implements part of Nomad 1.0.4"
        super().__init__(str(coded(501, self.reason)))


def role_missing() -> RequestFailed:
    """This agent does not run the role that the request needs."""
    return RequestFailed("Invalid method", status=501)


def cannot_forward() -> RequestFailed:
    """The answer lies with another agent, and this one was started without RPC."""
    return RequestFailed("rpc error: this agent cannot forward requests to other agents")


def coded(code: int, text: str) -> RequestFailed:
    """A failure with a number, in the form that keeps it across agents; HTTP unwraps it."""
    return RequestFailed(f"RPC Error:: {code},{text}")


def uncoded(failure: RequestFailed) -> RequestFailed:
    """The failure as methods say it whose errors have no numbers."""
    return RequestFailed(re.sub(r"^RPC Error:: [0-9]+,", "", str(failure)))


def no_jobs() -> RequestFailed:
    """The request needs a job that runs, or one that is faked where none are."""
    return coded(501, NO_JOBS)


NO_JOBS = (
    "swimnomad runs no jobs; servers started with --fake-jobs only imitate their registration, "
    "placement and deployment"
)


def permission_denied() -> RequestFailed:
    """The caller may not do that."""
    return RequestFailed(PERMISSION_DENIED)


def token_not_found() -> RequestFailed:
    """The caller's token is nobody's."""
    return RequestFailed(TOKEN_NOT_FOUND)


def token_expired() -> RequestFailed:
    """Return the error for a token that is past its expiration time."""
    return RequestFailed(TOKEN_EXPIRED)


def no_path_to_region() -> RequestFailed:
    """Nobody of that region is known."""
    return RequestFailed("No path to region")


def no_leader() -> RequestFailed:
    """Nobody leads the region."""
    return RequestFailed(NO_LEADER)


def no_servers() -> RequestFailed:
    """This client knows no server."""
    return RequestFailed("no servers")


NO_LEADER = "No cluster leader"


def node_failure(node_id: str) -> RequestFailed:
    """Why nothing can be asked of a node: its id is none, or nobody registered it.

    No node is registered anywhere yet, so that is the answer for every id.
    """
    if flaw := uuid_flaw(node_id):
        return coded(500, f"node lookup failed: index error: {flaw}")
    return coded(404, f'Unknown node "{node_id}"')
