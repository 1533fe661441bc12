"""Replay a session recorded from real Nomad agents with ACLs against our agents.

Requests are sent in the recorded order. The first ones create the bootstrap token and the policies,
with the recorded IDs. Status, content type and body must match, except for values that the
recording marks as volatile.
"""

import json
import random
from pathlib import Path
from typing import Any

import pytest
import trio

from swimnomad.live.http.app import create_app
from swimnomad.nomad.api.acl import Token
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.requests.client import OwnLink
from swimnomad.nomad.state.commands import RegisterNode, SetAutopilot, UpsertTokens
from tests.agent_world import COMMAND_LINE, AgentWorld
from tests.live.http.asgi_client import Json, Response, Stream, call, stream
from tests.live.http.recorded_agents import RECORDED_DEFAULTS
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.nomad.state.state_support import node, uuid
from tests.vectors.recorded_tokens import VECTORS

HOST = ("Disk", "Environment", "Hosts", "Network", "OS", "ResolvConf")
"""Keys whose values depend on the machine."""

EXCHANGES: list[dict[str, Any]] = VECTORS["exchanges"]
SETUPS = {"acl": ("a1", "ac1"), "debug-on-acl-on": ("d2",)}
"""Agents in each setup, server first."""

LISTING = "a1/GET /v1/acl/tokens [token: management]"
LOG_INTERVAL = 0.242
"""Interval between the requests in the recorded logs, in seconds."""

_answers: dict[str, Response] = {}
_logs: dict[str, tuple[Stream, list[bytes]]] = {}


def recorded_ids(exchanges: list[dict[str, Any]]) -> list[str]:
    """Return the accessor and secret IDs in the order in which they were generated."""
    found: list[str] = []
    for exchange in exchanges:
        body = exchange["response"]["body"]
        if exchange["request"]["method"] in ("PUT", "POST") and isinstance(body, dict):
            found += (body["AccessorID"], body["SecretID"]) if "SecretID" in body else ()
    return found


class Session:
    """A setup's agents and their requests, in recorded order."""

    def __init__(self, setup: str, folder: Path) -> None:
        self.exchanges = [each for each in EXCHANGES if each["setup"] == setup]
        self.world = AgentWorld(f"recorded {setup}")
        configs = {name: recorded_config(name, folder) for name in SETUPS[setup]}
        server, *clients = SETUPS[setup]
        self.raft = LoneRaft.at(configs[server].bind("rpc"))
        watch = WatchedState(self.raft.state, self.world.world.run_for)
        kept = replicated(self.raft, watch, acl_enabled=True)
        object.__setattr__(kept, "new_id", iter(recorded_ids(self.exchanges)).__next__)
        apply(self.raft.state, SetAutopilot(AutopilotConfig(), initial=True), 4)
        self.agents = {server: self.world.start(configs[server], None, kept)}
        for name in clients:
            known = node(1, id=VECTORS["node"], name=name, http_addr="127.0.63.11:4646")
            apply(self.raft.state, RegisterNode(known), 16)
            own = ClientNode(known, "global", random.Random(0))
            self.agents[name] = self.world.start(configs[name], node=own)
            client = self.agents[name].agent.client
            assert client is not None
            kept.links.note(known.id, known.secret_id, OwnLink(client, 0.0))
        self.world.world.run_for(1.0)
        self.apps = {name: create_app(agent.agent) for name, agent in self.agents.items()}

    async def play(self) -> None:
        """Send all requests, once."""
        for exchange in self.exchanges:
            if exchange["name"] == LISTING:
                self.make_unrecorded_token(exchange["response"]["body"][-1])
            request = exchange["request"]
            target = request["path"] + (f"?{request['query']}" if request["query"] else "")
            app, headers = self.apps[exchange["node"]], request["headers"]
            if exchange["name"] in LOGS:
                _logs[exchange["name"]] = await self.read_log(exchange, target)
                continue
            body = (request["body"] or "").encode()
            _answers[exchange["name"]] = await call(
                app, request["method"], target, headers=headers, body=body
            )

    def make_unrecorded_token(self, shown: dict[str, Any]) -> None:
        """Create the token whose request is missing from the recording."""
        token = Token(
            accessor_id=shown["AccessorID"],
            secret_id=uuid(1),
            name=shown["Name"],
            type=shown["Type"],
            policies=tuple(shown["Policies"]),
            is_global=shown["Global"],
        )
        apply(self.raft.state, UpsertTokens((token,)))

    async def read_log(self, exchange: dict[str, Any], target: str) -> tuple[Stream, list[bytes]]:
        """Feed the recorded lines to an agent's log, and read as many frames as were recorded."""
        world, agent = self.world.world, self.agents[exchange["node"]]
        texts = LOGS[exchange["name"]]

        def write(text: str) -> None:
            assert agent.services.log is not None
            agent.services.log.lines += text.encode().splitlines(keepends=True)

        for number, text in enumerate(texts):
            world.schedule.at(world.now + 0.01 + number * LOG_INTERVAL, write, text)
        app, headers = self.apps[exchange["node"]], exchange["request"]["headers"]
        with trio.fail_after(10.0):  # a log stream never ends
            async with stream(app, target, headers=headers) as log:
                body = exchange["response"]["body"]
                count = len(texts) if isinstance(body, str) else len(body)
                return log, [await log.pieces.receive() for _ in range(count)]


def recorded_config(name: str, folder: Path) -> AgentConfig:
    """Return the configuration of a recorded agent."""
    path = folder / f"{name}.hcl"
    path.write_text(VECTORS["agents"][name].replace("<data_dir>", "/var/lib/nomad"))
    return load_config([str(path)], RECORDED_DEFAULTS).config


def texts_of(body: str | list[dict[str, Any]]) -> list[str]:
    """Return the expected log text: two lines per request."""
    if isinstance(body, list):
        return [piece["Data_decoded"] for piece in body if "Data_decoded" in piece]
    lines = body.splitlines(keepends=True)
    return ["".join(lines[first : first + 2]) for first in range(0, len(lines), 2)]


LOGS = {
    exchange["name"]: texts_of(exchange["response"]["body"])
    for exchange in EXCHANGES
    if "chunk_lengths" in exchange["response"]
}
"""Log-streaming exchanges and the lines logged during each."""


async def play_all(folder: Path) -> None:
    """Replay all recorded requests, unless already done."""
    if not _answers:
        for setup in SETUPS:
            await Session(setup, folder).play()


def comparable(body: Json, volatile: set[str], pointer: str = "/body") -> Json:
    """Return a body without its volatile values."""
    if pointer in volatile:
        return "volatile"
    if isinstance(body, dict):
        return {
            key: key if key in HOST else comparable(body[key], volatile, f"{pointer}/{key}")
            for key in body
        }
    if isinstance(body, list):
        return [comparable(each, volatile, f"{pointer}/{n}") for n, each in enumerate(body)]
    return body


async def test_responses_match_recording(tmp_path):
    """acl-5, acl-7, acl-19, acl-20, acl-21, acl-23, acl-24"""
    await play_all(tmp_path)
    for exchange in EXCHANGES:
        if exchange["name"] not in LOGS:
            try:
                check_response(exchange)
            except AssertionError as error:
                error.add_note(f"exchange: {exchange['name']}")
                raise


def check_response(exchange):
    ours, recorded = _answers[exchange["name"]], exchange["response"]
    assert ours.status == recorded["status"], ours.text
    content_type = recorded["headers"].get("Content-Type")
    if exchange["request"]["path"] == "/v1/agent/monitor" and ours.status != 200:
        content_type = "text/plain; charset=utf-8"  # As in Nomad 1.11.3; 1.0.4 claims JSON.
    assert ours.headers.get("content-type") == content_type
    if recorded["body_kind"] == "base64":
        assert ours.text == "\0".join(COMMAND_LINE)
    elif recorded["body_kind"] != "json":
        assert ours.text == (recorded["body"] or "")
    elif isinstance(recorded["body"], dict) and "cut_to_keys" in recorded["body"]:
        assert sorted(ours.json) == recorded["body"]["cut_to_keys"]
    elif exchange["request"]["path"] == "/v1/nodes":  # our node has fewer attributes
        later = {"NodePool"}
        assert [set(each) for each in ours.json] == [{*each, *later} for each in recorded["body"]]
    else:
        volatile = set(exchange["volatile"])
        assert comparable(ours.json, volatile) == comparable(recorded["body"], volatile)


@pytest.mark.parametrize("name", LOGS)
async def test_log_matches_recording(name: str, tmp_path: Path) -> None:
    await play_all(tmp_path)
    log, pieces = _logs[name]
    (recorded,) = (each["response"] for each in EXCHANGES if each["name"] == name)
    assert log.status == recorded["status"]
    assert log.headers["content-type"] == recorded["headers"]["Content-Type"]
    if recorded["body_kind"] == "text":
        assert b"".join(pieces).decode() == recorded["body"]
    else:
        assert [json.loads(piece) for piece in pieces] == [
            piece["frame"] for piece in recorded["body"]
        ]
