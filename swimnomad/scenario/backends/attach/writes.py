"""Stores the data of `write` steps in a user's cluster, under a prefix, and removes it again.

In Consul a token is a key. In swimnomad's agent it is an ACL token that has no permissions.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.texts import printable
from swimnomad.clusters.api import AgentApi
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import OperationError
from swimnomad.scenario.backends.agents.token_calls import ask_for_keys, ask_for_tokens
from swimnomad.scenario.runtime.tokens import ANSWER_TIME, TokenAnswer, TokenRequest

REMOVE_TIME = 60.0
"""Seconds to keep trying to remove the data, which needs a leader."""
_API = "http://{address}:4646/"


def _keys_url(node: ProgramNode, prefix: str) -> str:
    launcher = node.program.launcher
    if not launcher or not launcher.key_values:
        return ""
    return f"{node.url_of(launcher.key_values, {})}/{prefix}"


async def ask_with_prefix(
    node: ProgramNode, prefix: str, fence: str, request: TokenRequest
) -> TokenAnswer:
    """Send a client's request to a node. It sees only what was stored under `prefix`.

    A fault can delay a write until the prefix has been removed. Consul then rejects it, because
    the token `fence` no longer exists.
    """
    if url := _keys_url(node, prefix):
        return await ask_for_keys(node.client, url, request, fence=fence)
    named = replace(request, name=f"{prefix}-{request.name}")
    answer = await ask_for_tokens(node.client, _root(node), named, policy=prefix)
    ours = (name for name in answer.names if name.startswith(prefix))
    return replace(answer, names=tuple(name.removeprefix(f"{prefix}-") for name in ours))


def _root(node: ProgramNode) -> str:
    return node.url_of(_API, {}).rstrip("/")


async def why_unwritable(node: ProgramNode) -> str:
    """Return why swimnomad's agent cannot store tokens, or an empty string."""
    try:
        await AgentApi(node.client).request("GET", f"{_root(node)}/v1/acl/tokens", {"stale": [""]})
    except OperationError as error:
        return printable(
            f"needs ACLs, unenforced or with a management token in NOMAD_TOKEN: {error}"
        )
    return ""


async def remove_written(nodes: Sequence[ProgramNode], prefix: str, *, after_faults: bool) -> None:
    """Remove everything under a prefix, trying each node in turn, or raise `OperationError`."""
    await _remove(nodes, prefix)
    if after_faults and not _keys_url(nodes[0], prefix):
        # ACL tokens have no fence, and a server may still hold a write.
        await trio.sleep(ANSWER_TIME)
        await _remove(nodes, prefix)


async def _remove(nodes: Sequence[ProgramNode], prefix: str) -> None:
    why = "no node is running"
    with trio.move_on_after(REMOVE_TIME):
        for node in itertools.cycle(nodes):
            request, root = AgentApi(node.client).request, _root(node)
            try:
                if url := _keys_url(node, prefix):
                    await request("DELETE", f"{url}/", {"recurse": [""]})
                    return
                for token in await request("GET", f"{root}/v1/acl/tokens"):
                    if token["Name"].startswith(prefix):
                        await request("DELETE", f"{root}/v1/acl/token/{token['AccessorID']}")
                return
            except OperationError as error:
                why = str(error)
                await trio.sleep(0.5)
    text = f"could not remove the data with the prefix {prefix}: {why}"
    raise OperationError(text, may_have_happened=True)
