"""Tokens from the recorded ACL-enabled agents."""

import json
from pathlib import Path
from typing import Any

from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.state.commands import UpsertPolicies, UpsertTokens
from swimnomad.nomad.state.records import CLIENT, MANAGEMENT
from swimnomad.nomad.state.store import StateStore
from tests.nomad.consensus_fakes import apply

VECTORS: dict[str, Any] = json.loads((Path(__file__).parent / "nomad-acl.json").read_text())
SECRETS: dict[str, str] = VECTORS["secrets"]
"""Role -> secret. `unknown` and `malformed` match no token."""

LEVELS = ("read", "write", "deny")


def hand_out_tokens(state: StateStore) -> None:
    """Create every recorded token and the policy of the same name."""
    policies, tokens = [], []
    for number, (role, secret) in enumerate(SECRETS.items(), 1):
        if role in ("unknown", "malformed"):
            continue
        section, _, level = role.partition("-")
        if level in LEVELS and section != "ns":
            rules = f'{section} {{ policy = "{level}" }}'
            policies.append(Policy(name=role, description=f"{role} policy", rules=rules))
        is_management = role == MANAGEMENT
        tokens.append(
            Token(
                accessor_id=f"00000000-0000-0000-0000-{number:012}",
                secret_id=secret,
                name=role,
                type=MANAGEMENT if is_management else CLIENT,
                policies=() if is_management else (role,),
            )
        )
    apply(state, UpsertPolicies(tuple(policies)))
    apply(state, UpsertTokens(tuple(tokens)))
