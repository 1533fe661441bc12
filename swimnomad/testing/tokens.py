"""The initial ACL policies and tokens of a test cluster."""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.errors import UsageError
from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.acl import ACLBootstrap, ACLUpsertPolicies, ACLUpsertTokens, Policy, Token
from swimnomad.nomad.state.limits import policy_problem
from swimnomad.nomad.state.records import CLIENT


def check_policies(policies: Mapping[str, str]) -> None:
    """Validate a mapping of policy names to rules before any agent starts.

    Raises:
        UsageError: If a policy is invalid.
    """
    for name, rules in policies.items():
        if problem := policy_problem(Policy(name=name, rules=rules)) or rules_problem(rules):
            raise UsageError(f"policy {name!r}: {problem}")


async def load_policies(agent: Agent, policies: Mapping[str, str]) -> dict[str | None, str]:
    """Bootstrap ACLs, then create each policy and a token for it.

    Returns:
        Token secrets by policy name, with the management token under None.
    """
    region = agent.config.region
    (first,) = (await agent.ask(ACLBootstrap(region=region))).tokens or ()
    secret = first.secret_id
    if not policies:
        return {None: secret}
    written = tuple(Policy(name=name, rules=rules) for name, rules in policies.items())
    await agent.ask(ACLUpsertPolicies(region=region, token=secret, policies=written))
    tokens = tuple(Token(name=name, type=CLIENT, policies=(name,)) for name in policies)
    made = await agent.ask(ACLUpsertTokens(region=region, token=secret, tokens=tokens))
    return {None: secret, **{token.name: token.secret_id for token in made.tokens or ()}}
