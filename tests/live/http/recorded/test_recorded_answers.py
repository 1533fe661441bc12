"""Compare our responses with those recorded from real Nomad agents.

Every exchange in `vectors/nomad-http.json` is replayed. Known differences are listed below with
their reasons. Everything else must match, except for values that the recording marks as volatile.
"""

import json
import re
import uuid
from pathlib import Path
from typing import Any

import pytest

from tests.live.http.asgi_client import Json, Response, call
from tests.live.http.recorded_agents import Agents, exchanges, start_setup

EXCHANGES = exchanges()

CLIENTS = {"c1", "gc1", "ec1", "tc1"}

HEADERS = (
    "content-type",
    "content-encoding",
    "vary",
    "location",
    "access-control-allow-origin",
    "x-test",
    "x-nomad-knownleader",
)
"""Headers that must match, including whether they are present."""

EMPTY_HOST = "an empty host is shown as the address it stands for"

DIFFERENT: dict[str, tuple[str, ...]] = {
    EMPTY_HOST: ("c1/POST /v1/agent/servers?address=",),
    "the page for people is another one": ("hd1/GET /ui/", "dev1/GET /ui/nope"),
}
"""Names of the exchanges that are known to differ, grouped by reason."""

TASKS = "this version runs no client tasks, and so describes no drivers and resources"

ADDED = {"/v1/nodes": ("/*/NodePool",), "/v1/node": ("/NodePool",)}
"""Fields of later Nomad versions; `test_later_versions.py` checks their values."""

ABSENT = {
    "/v1/agent/self": {
        "/config/Version/Revision": "the revision of Nomad's source is not ours",
        "/config/Vault/Token": "the recorded agent found a token in its environment",
        "/config/Files": "files lie elsewhere",
        "/config/DataDir": "a placeholder in the recording",
        "/config/PluginDir": "a placeholder in the recording",
        "/config/TLSConfig/CAFile": "a placeholder in the recording",
        "/config/TLSConfig/CertFile": "a placeholder in the recording",
        "/config/TLSConfig/KeyFile": "a placeholder in the recording",
        "/config/TLSConfig/Checksum": "of other certificates",
        "/config/Server/RejoinAfterLeave": "Nomad 1.0.4 shows false, but rejoins as we do",
        "/config/Server/RaftProtocol": "ours must be set to get the default of Nomad 1.0.4",
        "/stats/vault": "this version knows no Vault",
        "/stats/runtime/version": "Python and not Go",
        "/stats/runtime/goroutines": "tasks and not goroutines",
    },
    "/v1/nodes": {f"/*/{key}": TASKS for key in ("Drivers", "NodeResources", "ReservedResources")},
    "/v1/node": {
        f"/{key}": TASKS
        for key in (
            "Attributes",
            "ComputedClass",
            "Drivers",
            "HostNetworks",
            "HostVolumes",
            "Links",
            "Meta",
            "NodeResources",
            "Reserved",
            "ReservedResources",
            "Resources",
        )
    },
}
"""Known differences by path: JSON pointers and reasons. `*` matches any list index."""


def state_of(exchange: dict[str, Any]) -> tuple[str, str]:
    """Return an exchange's setup and the state in which it was recorded."""
    setup, name = exchange["setup"], exchange["name"]
    if "[before join]" in name:
        return setup, "before join"
    if setup == "cluster3" and "/servers [after]" in name:
        return setup, "one server"  # caused by an unrecorded request
    return "tls" if setup == "tls-verify-client" else setup, ""


async def agents_of(setup: str, state: str, folder: Path) -> Agents:
    """Start the agents of a recorded set-up in the given state."""
    agents = await start_setup(setup, folder, joined=state != "before join")
    if state == "one server":
        await agents["c1"][0].agent.set_servers(["127.0.61.1:4647"])
    return agents


async def ask(exchange: dict[str, Any], agents: Agents) -> Response:
    """Send a recorded request to our agent."""
    agent, app = agents[exchange["node"]]
    request = exchange["request"]
    target = request["path"] + (f"?{request['query']}" if request["query"] else "")
    before = agent.services.world.now
    response = await call(
        app,
        request["method"],
        target,
        headers=request["headers"],
        body=(request["body"] or "").encode(),
    )
    if exchange.get("took_seconds", 0) >= 5:
        assert agent.services.world.now - before >= 5
    return response


def describe_difference(exchange: dict[str, Any], ours: Response) -> str:
    """Describe the difference from the recording; empty if there is none."""
    recorded = exchange["response"]
    if ours.status != recorded["status"]:
        return f"status {ours.status} and not {recorded['status']}"
    expected = {name.lower(): value for name, value in recorded["headers"].items()}
    for name in HEADERS:
        if ours.headers.get(name) != expected.get(name):
            return f"{name}: {ours.headers.get(name)!r} and not {expected.get(name)!r}"
    wanted = comparable(recorded["body"], exchange, recorded["body_kind"])
    found = comparable(ours.text, exchange, "text")
    return "" if found == wanted else f"body {found!r} and not {wanted!r}"


def comparable(body: Json, exchange: dict[str, Any], kind: str) -> Json:
    """Return a body without its volatile values."""
    if kind == "empty":
        return ""
    if kind == "text":
        try:
            value = json.loads(body)
        except ValueError:
            # A client may reach the leader directly or through a forwarding server.
            return re.sub("^(rpc error: )+", "rpc error: ", body)
        # Compare the JSON formatting too, except for the order of map keys.
        layout = "pretty" if body.endswith(("}\n", "]\n")) else "compact"
        if exchange["response"]["body_kind"] == "text":
            return [layout, comparable(value, exchange, "json")]
        body = value
    path = exchange["request"]["path"]
    if path == "/v1/agent/members" and isinstance(body, dict):
        found = {**body, "Members": sorted(map(without_id, body["Members"]), key=by_name)}
        if exchange["node"] in CLIENTS:
            del found["ServerName"]  # a client picks its server at random
        return found
    if path == "/v1/agent/join" and isinstance(body, dict):
        # The dial address and the resolver depend on the driver.
        words = re.sub(r" on [0-9.]+:53|dial tcp [0-9.:]+: connect: ", "", body["error"])
        return {**body, "error": words}
    if path == "/v1/agent/self" and isinstance(body, dict):
        body = with_sorted_voters({**body, "member": without_id(body["member"])})
    if path == "/v1/status/peers" and isinstance(body, list):
        return sorted(body)
    if path == "/v1/operator/raft/configuration" and isinstance(body, dict):
        return {**body, "Servers": sorted(body["Servers"] or [], key=lambda one: str(one["ID"]))}
    if path == "/v1/client/stats":
        return kinds(body)
    topic = "/v1/node" if path.startswith("/v1/node/") else path
    volatile = [
        re.sub("/[0-9]+(?=/|$)", "/*", pointer.removeprefix("/body"))
        for pointer in exchange["volatile"]
    ]
    return without(body, "", {*ABSENT.get(topic, ()), *ADDED.get(topic, ()), *volatile})


def with_sorted_voters(found: dict[str, Any]) -> dict[str, Any]:
    """Sort an agent's voters, which are listed in join order."""
    raft = found["stats"].get("raft")
    if raft is None:
        return found
    voters = sorted(re.findall("{.*?}", raft["latest_configuration"]))
    return {**found, "stats": {**found["stats"], "raft": {**raft, "latest_configuration": voters}}}


def kinds(value: Json) -> Json:
    """Reduce metrics to their structure, without the values."""
    if isinstance(value, dict):
        return {key: kinds(item) for key, item in value.items()}
    if isinstance(value, list):
        return [kinds(item) for item in value[:1]]
    return type(value).__name__


def by_name(member: dict[str, Any]) -> str:
    name = member["Name"]
    assert isinstance(name, str)
    return name


def without_id(member: dict[str, Any]) -> dict[str, Any]:
    """Remove a member's ID after checking that it is a UUID; clients have no ID."""
    if member["Tags"] is None:
        return member
    tags = dict(member["Tags"])
    uuid.UUID(tags.pop("id"))
    return {**member, "Tags": tags}


def without(value: Json, pointer: str, absent: set[str]) -> Json:
    """Remove the values at these JSON pointers."""
    if isinstance(value, list):
        return [without(item, f"{pointer}/*", absent) for item in value]
    if not isinstance(value, dict):
        return value
    return {
        key: without(item, f"{pointer}/{key}", absent)
        for key, item in value.items()
        if f"{pointer}/{key}" not in absent
    }


REASONS = {name: reason for reason, names in DIFFERENT.items() for name in names}


@pytest.mark.parametrize(("setup", "state"), sorted({state_of(each) for each in EXCHANGES}))
async def test_responses_match_recording(setup, state, tmp_path):
    agents = await agents_of(setup, state, tmp_path)
    differences = {}
    for exchange in EXCHANGES:
        if state_of(exchange) == (setup, state):
            name = exchange["name"]
            difference = describe_difference(exchange, await ask(exchange, agents))
            if name in REASONS:
                assert difference, f"{name} now matches; remove it from DIFFERENT"
            elif difference:
                differences[name] = difference
    assert not differences


def test_known_differences_refer_to_recorded_exchanges() -> None:
    assert set(REASONS) <= {exchange["name"] for exchange in EXCHANGES}
