"""Derive the ACL table by calling every endpoint with every kind of token.

`python -m tests.live.http.role_table` regenerates docs/reference/access.md.
"""

import sys
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import msgspec
import trio
from starlette.applications import Starlette

from swimnomad.live.agent.state_watch import StateWatch
from swimnomad.live.http.app import create_app
from swimnomad.live.http.routes import ENDPOINTS
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.operations import Right
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.state.commands import UpsertPolicies, UpsertTokens
from swimnomad.nomad.state.records import CLIENT, MANAGEMENT
from tests.agent_world import AgentWorld
from tests.live.http.asgi_client import call, stream
from tests.live.http.http_support import dev
from tests.nomad.consensus_fakes import LoneRaft, apply, replicated
from tests.nomad.state.state_support import uuid

DOCUMENT = Path(__file__).parents[3] / "docs" / "reference" / "access.md"
BEGIN, END = "<!-- roles -->\n", "<!-- end of roles -->\n"

ALL_READ = "\n".join(
    f'{section} {{ policy = "read" }}'
    for section in ("agent", "node", "operator", 'namespace "default"', 'node_pool "*"')
)
ROLES: Mapping[str, str] = {
    "no token": "",
    "`anonymous`": "",
    "unknown token": uuid(9),
    "read token": uuid(2),
    "write token": uuid(3),
    "management token": uuid(4),
}
"""Token secrets by role. `anonymous` has no token and uses the anonymous policy."""

SINGLE = {right: uuid(20 + number) for number, right in enumerate(Right)}
"""Secrets of tokens that grant one permission plus its implied permissions."""

BOTH = {
    "/v1/node/pool/NAME/nodes": "node_pool:read and node:read",
    "/v1/node/pool/NAME/jobs": "node_pool:read and namespace:list-jobs",
}
"""Requests that need two permissions, so no single-permission token passes."""

STREAMS = ("/v1/swimnomad/events", "/v1/agent/monitor", "/v1/event/stream?topic=Node")
"""Endpoints that stream indefinitely."""


AUTOPILOT = "/v1/operator/autopilot/configuration"
OTHERS = uuid(14)
"""Accessor ID of another caller's token."""


class Sample(NamedTuple):
    """A sample request for an endpoint: its documented path and the actual target."""

    shown: str
    method: str
    target: str


SAMPLES: Mapping[str, Sequence[Sample]] = {
    "/v1/agent/keyring/{name:path}": (
        Sample("/v1/agent/keyring/OPERATION", "GET", "/v1/agent/keyring/list"),
    ),
    "/v1/agent/pprof/{name:path}": (
        Sample("/v1/agent/pprof/PROFILE", "GET", "/v1/agent/pprof/cmdline"),
    ),
    "/v1/node/{name:path}": (
        Sample("/v1/node/ID", "GET", f"/v1/node/{uuid(5)}"),
        Sample("/v1/node/ID/purge", "PUT", f"/v1/node/{uuid(5)}/purge"),
    ),
    "/v1/operator/raft/{name:path}": (
        Sample("/v1/operator/raft/configuration", "GET", "/v1/operator/raft/configuration"),
        Sample("/v1/operator/raft/peer", "DELETE", "/v1/operator/raft/peer?id=x"),
        Sample(
            "/v1/operator/raft/transfer-leadership",
            "PUT",
            "/v1/operator/raft/transfer-leadership?id=x",
        ),
    ),
    "/v1/operator/autopilot/configuration": tuple(
        Sample(AUTOPILOT, method, AUTOPILOT) for method in ("GET", "PUT")
    ),
    "/v1/namespace/{name}": (Sample("/v1/namespace/NAME", "GET", "/v1/namespace/default"),),
    **{
        f"/v1/node/pool/{{name}}{part}": (
            Sample(f"/v1/node/pool/NAME{part}", "GET", f"/v1/node/pool/default{part}"),
        )
        for part in ("", "/nodes", "/jobs")
    },
    **{
        path: tuple(Sample(target, "GET", target) for target in (path, f"{path}?type=csi"))
        for path in ("/v1/plugins", "/v1/volumes")
    },
    "/v1/scaling/policy/{name:path}": (
        Sample("/v1/scaling/policy/ID", "GET", f"/v1/scaling/policy/{uuid(5)}"),
    ),
    "/v1/acl/policy/{name:path}": (
        Sample("/v1/acl/policy/NAME", "GET", "/v1/acl/policy/other"),
        Sample("/v1/acl/policy/NAME", "PUT", "/v1/acl/policy/new"),
        Sample("/v1/acl/policy/NAME", "DELETE", "/v1/acl/policy/new"),
    ),
    "/v1/acl/token/{name:path}": (
        Sample("/v1/acl/token/self", "GET", "/v1/acl/token/self"),
        Sample("/v1/acl/token/ACCESSOR", "GET", f"/v1/acl/token/{OTHERS}"),
        Sample("/v1/acl/token/ACCESSOR", "PUT", f"/v1/acl/token/{uuid(15)}"),
        Sample("/v1/acl/token/ACCESSOR", "DELETE", f"/v1/acl/token/{uuid(15)}"),
    ),
    "/v1/swimnomad/faults/{name}": tuple(
        Sample("/v1/swimnomad/faults/NAME", method, "/v1/swimnomad/faults/x")
        for method in ("GET", "PUT", "DELETE")
    ),
}
"""Endpoints that need several sample requests."""

PARAMETERS = {
    "/v1/event/stream": "topic=Node",
    "/v1/agent/join": "address=127.0.0.1",
    "/v1/agent/force-leave": "node=nobody.global",
    "/v1/agent/servers": "address=127.0.0.1:4647",
    "/v1/client/stats": f"node_id={uuid(5)}",
}
BODIES = {
    **{
        path: {"Job": {"ID": "{name}"}}
        for path in ("/v1/jobs", "/v1/job/{name}", "/v1/job/{name}/plan", "/v1/validate/job")
    },
    "/v1/acl/policy/new": {"Name": "new", "Rules": ALL_READ},
    "/v1/acl/token": {"Name": "new", "Type": MANAGEMENT},
    f"/v1/acl/token/{uuid(15)}": {"AccessorID": uuid(15), "Name": "new", "Type": MANAGEMENT},
    "/v1/operator/autopilot/configuration": {"CleanupDeadServers": True},
}


def samples() -> list[Sample]:
    """Return a sample request for every endpoint."""
    found: list[Sample] = []
    for endpoint in ENDPOINTS:
        path = endpoint.path
        if path in SAMPLES:
            found += SAMPLES[path]
            continue
        methods = endpoint.methods
        # GET is enough for routes that accept any method. POST is equivalent to PUT.
        for method in ("GET",) if "PATCH" in methods else [m for m in methods if m != "POST"]:
            query = PARAMETERS.get(path, "")
            found.append(Sample(path, method, f"{path}?{query}" if query else path))
    return found


def served(*, acl: bool, anonymous: bool = False) -> Starlette:
    """Start an agent that is both server and client and has all these tokens."""
    config = msgspec.structs.replace(dev(), acl=AclConfig(enabled=acl), enable_debug=True)
    raft = LoneRaft.at(config.advertised("rpc"))
    rules = {"read": ALL_READ, "write": ALL_READ.replace("read", "write"), "other": ALL_READ}
    if anonymous:
        rules["anonymous"] = 'agent { policy = "read" }\nnode { policy = "read" }'
    secrets = {"read": uuid(2), "write": uuid(3)}
    for right, secret in SINGLE.items():
        if right is not Right.MANAGEMENT:
            section, level = right.value.split(":")
            name = f"{section}-{level}".replace("_", "-")
            rules[name], secrets[name] = f'{section} {{ policy = "{level}" }}', secret
            if section in ("namespace", "node_pool"):
                rules[name] = f'{section} "*" {{ capabilities = ["{level}"] }}'
    policies = tuple(Policy(name=name, rules=text) for name, text in rules.items())
    tokens = [
        Token(accessor_id=uuid(100 + number), secret_id=secret, type=CLIENT, policies=(name,))
        for number, (name, secret) in enumerate(secrets.items())
    ]
    for accessor_id, secret in ((OTHERS, uuid(4)), (uuid(99), SINGLE[Right.MANAGEMENT])):
        tokens.append(Token(accessor_id=accessor_id, secret_id=secret, type=MANAGEMENT))
    apply(raft.state, UpsertPolicies(policies))
    apply(raft.state, UpsertTokens(tuple(tokens)))
    world = AgentWorld()
    watch = StateWatch(raft.state)
    agent = world.start(config, None, replicated(raft, watch, acl_enabled=acl))
    world.world.run_for(0.1)
    return create_app(agent.agent)


_only_read = cache(served)


def app_for(sample: Sample, **settings: bool) -> Starlette:
    """Return an agent in its initial state; reads can share one."""
    return (_only_read if sample.method == "GET" else served)(**settings)


async def is_served(app: Starlette, sample: Sample, secret: str) -> bool:
    """Return whether a request passes the ACL check, even if it fails later."""
    headers = {"X-Nomad-Token": secret} if secret else {}
    if sample.target in STREAMS:
        async with stream(app, sample.target, headers=headers) as answer:
            # The log endpoint answers an unknown token with status 200 and no data.
            async for _ in answer.pieces:
                return answer.status != 403
            return False
    path = sample.target.partition("?")[0]
    body = msgspec.json.encode(BODIES[path]) if path in BODIES else b"{}"
    response = await call(app, sample.method, sample.target, headers=headers, body=body)
    return response.status != 403


async def needed_for(sample: Sample) -> str:
    """Return the minimum permission that a request needs."""
    if await is_served(app_for(sample, acl=True), sample, ""):
        return "nothing"
    if sample.shown in BOTH:
        return BOTH[sample.shown]
    for right, secret in SINGLE.items():
        if await is_served(app_for(sample, acl=True), sample, secret):
            return right.value
    raise AssertionError(f"nobody may ask for {sample}")


async def table() -> str:
    """Render the table for the document."""
    lines = [
        f"| request | needs | {' | '.join(ROLES)} | ACLs off |\n",
        f"|---|---|{'---|' * (len(ROLES) + 1)}\n",
    ]
    for sample in samples():
        cells = [
            await is_served(
                app_for(sample, acl=True, anonymous=role == "`anonymous`"), sample, secret
            )
            for role, secret in ROLES.items()
        ]
        # Without ACLs, tokens must have no effect.
        off = [
            await is_served(app_for(sample, acl=False), sample, secret)
            for secret in ("", "malformed", uuid(9), uuid(2))
        ]
        assert len(set(off)) == 1, sample
        shown = " | ".join("yes" if cell else "–" for cell in (*cells, off[0]))
        needed = await needed_for(sample)
        lines.append(f"| {sample.method} `{sample.shown}` | {needed} | {shown} |\n")
    return "".join(lines)


def with_table(text: str, made: str) -> str:
    """Return the document with its table replaced."""
    before, _, rest = text.partition(BEGIN)
    return before + BEGIN + made + END + rest.partition(END)[2]


def main() -> int:
    """Regenerate the document."""
    DOCUMENT.write_text(with_table(DOCUMENT.read_text(), trio.run(table)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
