"""Removes the data that `write` steps have stored in a user's cluster, under a prefix.

In Consul the data are keys. In swimnomad's agent they are ACL tokens that have no permissions.
"""

import itertools
import logging
import secrets
from collections.abc import Sequence
from contextlib import suppress

import httpx
import trio

from swimnomad.base.texts import printable
from swimnomad.clusters.api import request_json
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import OperationError
from swimnomad.nomad.timings import HOLD_TIME

WRITE_TIMEOUT = HOLD_TIME + 3.0
"""Seconds after which no server still holds a write while it waits for a leader."""
REMOVE_TIME = 60.0
"""Seconds to keep trying to remove the data, which needs a leader."""

logger = logging.getLogger(__name__)


def keys_url(node: ProgramNode, prefix: str) -> str:
    """Return the URL of the keys under a prefix; empty if the product has no key-value API."""
    launcher = node.program.launcher
    if not launcher or not launcher.key_values:
        return ""
    return f"{node.url_of(launcher.key_values, {})}/{prefix}"


async def why_unwritable(node: ProgramNode) -> str:
    """Return why Consul cannot store keys, or swimnomad's agent tokens; empty if it can."""
    if url := keys_url(node, f"swimnomad-{secrets.token_hex(4)}"):
        with suppress(httpx.HTTPError):  # Deleting a missing key only tests the permission.
            if (await node.client.delete(f"{url}/")).status_code == httpx.codes.FORBIDDEN:
                return "needs a token that may write keys with the prefix swimnomad-"
        return ""
    try:
        await request_json(node.client, "GET", f"{node.http_url}/v1/acl/tokens", {"stale": [""]})
    except OperationError as error:
        return printable(
            f"needs ACLs, unenforced or with a management token in NOMAD_TOKEN: {error}"
        )
    return ""


async def remove_written(nodes: Sequence[ProgramNode], prefix: str, *, after_faults: bool) -> None:
    """Remove everything under a prefix, trying each node in turn, or raise `OperationError`."""
    await _remove(nodes, prefix)
    if after_faults and not keys_url(nodes[0], prefix):
        # Consul rejects a write that arrives after the removal, but ACL tokens have no such fence.
        logger.warning("waiting %g s for delayed writes, to remove them too", WRITE_TIMEOUT)
        await trio.sleep(WRITE_TIMEOUT)
        await _remove(nodes, prefix)


async def _remove(nodes: Sequence[ProgramNode], prefix: str) -> None:
    why = "no node is running"
    with trio.move_on_after(REMOVE_TIME):
        for node in itertools.cycle(nodes):
            try:
                await _remove_through(node, prefix)
                return
            except OperationError as error:
                why = str(error)
                await trio.sleep(0.5)
    text = f"could not remove the data with the prefix {prefix}: {why}"
    raise OperationError(text, may_have_happened=True)


async def _remove_through(node: ProgramNode, prefix: str) -> None:
    if url := keys_url(node, prefix):
        await request_json(node.client, "DELETE", f"{url}/", {"recurse": [""]})
        return
    for token in await request_json(node.client, "GET", f"{node.http_url}/v1/acl/tokens"):
        if token["Name"].startswith(prefix):
            url = f"{node.http_url}/v1/acl/token/{token['AccessorID']}"
            await request_json(node.client, "DELETE", url)
