"""Generated requests to every route and RPC method, between faults, in virtual time."""

import json
import random
import re
from contextlib import suppress
from urllib.parse import urlencode

import msgspec.inspect as types
import pytest

from swimnomad import Simulation
from swimnomad.errors import SwimnomadError
from swimnomad.features.api.sim.api import SimApi
from swimnomad.features.api.sim.rpc import monitor_pieces
from swimnomad.live.rpc.methods import decode_arguments
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import OPERATIONS
from tests.tools.served.api.test_like_live import BODIES, NAMES, ROUTES, STREAMS

PARAMETERS = (
    *("address", "node", "node_id", "server_id", "id", "region", "name", "prefix", "topic"),
    *("index", "wait", "stale", "prune", "timeout", "format", "log_level", "cas", "type"),
)
PATIENCE = "12m"
"""Simulated time in which a request must end. A blocking query waits for up to ten minutes."""


class Requests:
    """Sends requests without waiting for them. Their values are often those of the cluster."""

    def __init__(self, sim, api, rng):
        self.sim, self.api, self.rng = sim, api, rng
        self.exchanges, self.calls = [], []
        hosts = [sim.node(name).address for name in sim.nodes]
        self.addresses = [f"{host}:{port}" for host in hosts for port in (4646, 4647, 4648)]
        self.ids = [node["ID"] for node in sim.http("s1").get("/v1/nodes").json()]
        self.words = [f"{name}.global" for name in sim.nodes]
        self.words += ["", "0", "1", "-1", "99", "2s", "leader", "ready", "down", "é\n", "[::1]:1"]

    def text(self, name=""):
        pools = [self.addresses, self.ids, self.words]
        pools += [self.addresses] * 6 * ("addr" in name) + [self.ids] * 6 * name.endswith("id")
        return self.rng.choice(self.rng.choice(pools))

    def value(self, kind, name=""):
        rng = self.rng
        match kind:
            case types.StructType():
                given = [one for one in kind.fields if one.required or rng.random() < 0.4]
                values = {one.name: self.value(one.type, one.name) for one in given}
                has_region = any(one.name == "region" for one in kind.fields)
                return kind.cls(**values | ({"region": "global"} if has_region else {}))
            case types.Metadata():
                return self.value(kind.type, name)
            case types.UnionType():
                return self.value(rng.choice(kind.types), name)
            case types.CollectionType():
                return tuple(self.value(kind.item_type, name) for _ in range(rng.randrange(3)))
            case types.DictType():
                return {self.text(): self.value(kind.value_type)}
            case types.LiteralType():
                return rng.choice(kind.values)
            case types.BoolType():
                return rng.random() < 0.5
            case types.IntType() | types.FloatType():
                return rng.choice([0, 1, 5, 99])
            case types.BytesType():
                return rng.randbytes(16)
            case types.NoneType():
                return None
        return self.text(name)

    def node(self):
        hosts = map(self.api.backend.host, self.sim.nodes)
        return self.rng.choice([host.name for host in hosts if host.is_running])

    def send_http(self, route, method):
        rng, usual = self.rng, NAMES.get(route.path.partition("{")[0], "{node}")
        template = re.sub(r"\{name.*?\}", usual, route.path)
        path = template.format(node=self.text("id"))
        query = {key: self.text(key) for key in ("address", "node", *rng.sample(PARAMETERS, 2))}
        body = rng.choice([BODIES.get(template, {})] * 3 + [{"Name": self.text()}, [], None])
        scope = {"type": "http", "method": method, "path": path, "headers": []}
        scope["query_string"] = urlencode(query).encode()
        self.exchanges.append(
            (scope, self.api.request(self.node(), scope, json.dumps(body).encode()))
        )

    def send_rpc(self, operation):
        agent, request = self.api[self.node()], self.value(types.type_info(operation.request))

        async def call():
            with suppress(SwimnomadError):
                asked = decode_arguments(operation.arguments, operation.arguments.encode(request))
                if isinstance(asked, Streamed):
                    async for _ in monitor_pieces(agent.facade, asked):
                        pass
                else:
                    operation.reply.encode(await agent.facade.ask(asked))

        self.api.note_request(is_write=True)
        self.calls.append((request, agent.tasks, agent.tasks.start(call())))

    def close_streams(self):
        for scope, exchange in self.exchanges:
            if scope["path"] in STREAMS:
                exchange.close()
        for request, tasks, task in self.calls:
            if isinstance(request, Streamed):
                tasks.cancel(task)

    def pending(self):
        calls = [request for request, tasks, task in self.calls if task in tasks]
        return calls + [scope for scope, exchange in self.exchanges if exchange.is_pending]


@pytest.mark.slow
@pytest.mark.seeds(4)
def test_no_node_crashes_and_each_request_ends(seed, caplog, monkeypatch):
    rng, apis, create = random.Random(seed), [], SimApi.__init__
    monkeypatch.setattr(
        SimApi, "__init__", lambda api, *rest: apis.append(api) or create(api, *rest)
    )
    sim = Simulation(5, product="nomad", clients=2, start="ready", seed=seed)
    sim.http("s1").get("/v1/regions")
    requests = Requests(sim, *apis, rng)
    todo = [(requests.send_http, route, method) for route in ROUTES for method in route.methods]
    todo += [(requests.send_rpc, operation) for operation in OPERATIONS.values()]
    for number, (send, *arguments) in enumerate(rng.sample(todo, len(todo))):
        if number % 50 == 49:
            running = [name for name, state in sim.nodes.items() if state == "running"]
            rng.choice([sim.kill, sim.pause, sim.partition])(rng.choice(running), duration="3s")
        send(*arguments)
        sim.run("200ms")
    requests.close_streams()
    sim.run(until=lambda: not requests.pending(), timeout=PATIENCE)
    assert not [record.exc_info for record in caplog.records if record.exc_info]
