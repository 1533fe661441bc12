"""Validation that every record must pass before it is stored.

Requests are validated before they become commands, with Nomad's error messages. The checks are
repeated when a command is applied, so that the limits do not depend on the proposer.
"""

import re
from typing import Final

import msgspec

from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.interfaces.identifiers import uuid_problem
from swimnomad.nomad.state import records

POLICY_NAME: Final = re.compile(r"[a-zA-Z0-9-]{1,128}")

_encode: Final = msgspec.msgpack.Encoder().encode


def node_problem(node: Node) -> str:
    """Return the validation error for a node, or an empty string if it is valid."""
    if problem := uuid_problem(node.id):
        return f"node lookup failed: index error: {problem}"
    if problem := uuid_problem(node.secret_id):
        # Nomad's index silently drops such a node.
        return f"node secret ID cannot be used: index error: {problem}"
    if node.status not in records.NODE_STATUSES:
        return "invalid status for node"
    if len(node.events or ()) > records.EVENTS_MAX:
        return f"a node can have at most {records.EVENTS_MAX} events"
    if len(_encode(node)) > records.NODE_BYTES_MAX:
        return f"node is too large: no more than {records.NODE_BYTES_MAX} bytes are allowed"
    return ""


def policy_problems(policy: Policy) -> list[str]:
    """Return Nomad's validation errors for a policy, without parsing its rules."""
    problems = []
    if not POLICY_NAME.fullmatch(policy.name):
        problems.append(f"invalid name '{policy.name}'")
    if len(policy.rules.encode("utf-8", "replace")) > records.RULES_BYTES_MAX:
        problems.append(f"rules longer than {records.RULES_BYTES_MAX}")
    if len(policy.description.encode("utf-8", "replace")) > records.DESCRIPTION_BYTES_MAX:
        problems.append(f"description longer than {records.DESCRIPTION_BYTES_MAX}")
    return problems


def policy_problem(policy: Policy) -> str:
    """Return a policy's first validation error, or an empty string if it is valid."""
    return next(iter(policy_problems(policy)), "")


def token_problems(token: Token) -> list[str]:
    """Return Nomad's validation errors for the fields of a token that a caller can set."""
    problems = []
    if len(token.name.encode("utf-8", "replace")) > records.NAME_BYTES_MAX:
        problems.append("token name too long")
    policies = token.policies or ()
    if token.type == records.CLIENT:
        if not policies:
            problems.append("client token missing policies")
    elif token.type == records.MANAGEMENT:
        if policies:
            problems.append("management token cannot be associated with policies")
    else:
        problems.append("token type must be client or management")
    if len(policies) > records.TOKEN_POLICIES_MAX or any(
        len(name.encode("utf-8", "replace")) > records.NAME_BYTES_MAX for name in policies
    ):
        problems.append(
            f"a token can have at most {records.TOKEN_POLICIES_MAX} policies, "
            f"with names of at most {records.NAME_BYTES_MAX} bytes"
        )
    return problems


def token_problem(token: Token) -> str:
    """Return a token's first validation error, or an empty string if it is valid."""
    for name, text in (("accessor", token.accessor_id), ("secret", token.secret_id)):
        if problem := uuid_problem(text):
            return f"token {name} cannot be used: index error: {problem}"
    return next(iter(token_problems(token)), "")
