"""A cluster of real programs whose nodes keep their data, and on which repair steps can run."""

import base64
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import httpx

from reproduce.testbed import PROGRAMS, Testbed
from swimnomad.live.hosts.network import inside
from swimnomad.products.catalog import product_named

THREE = ("n1", "n2", "n3")
HOSTS = 9
_HOME = Path("/run/nodes")
"""The sandbox has its own /run, so no saved state has a path of this machine."""
_RAFT_PORTS = {"consul": 8300, "nomad": 4647}
_RAFT_DIRECTORIES = {"consul": "raft", "nomad": "server/raft"}
Step = Mapping[str, str]


class Cluster(Testbed):
    """Servers `n1` to `n6` and clients `c7` to `c9`, each on the host with its number.

    Attributes:
        environment: The variables for `diagnose` and for the products' commands.
        written: The keys that must survive a repair.
        by_hand: Does a `manual` step.
        aliases: The node behind each further name that `diagnose` may use.
        asked: The nodes whose addresses `diagnose` gets; by default the first that runs.
        foreign: The servers of another datacenter or region.
    """

    def __init__(self, product: str, hosts: int = HOSTS) -> None:
        super().__init__(product, hosts)
        self.environment: dict[str, str] = {}
        self.written: list[str] = []
        self.by_hand: Callable[[Step], None] | None = None
        self.aliases: dict[str, str] = {}
        self.asked: list[str] = []
        self.foreign: set[str] = set()
        self.running: set[str] = set()
        self.moved: dict[str, int] = {}
        self.settings: dict[str, dict[str, Any]] = {}
        self.scheme, self.http_port = "http", product_named(product).hints.http_port
        self.tls: ssl.SSLContext | bool = False

    # --- processes --------------------------------------------------------------------------------

    def host(self, name: str) -> int:
        """Return the number of a node's host."""
        return self.moved.get(name, int(name[1:]) - 1)

    def ip(self, name: str) -> str:
        return self.hosts[self.host(name)]

    def url(self, name: str) -> str:
        return f"{self.scheme}://{self.ip(name)}:{self.http_port}"

    def data(self, name: str) -> Path:
        return _HOME / name / "data"

    def raft_directory(self, name: str) -> Path:
        return self.data(name) / _RAFT_DIRECTORIES[self.product]

    def id_file(self, name: str) -> Path:
        """Return the file in which a server keeps its node ID."""
        return self.raft_directory(name).with_name("node-id")

    @property
    def raft_port(self) -> int:
        return _RAFT_PORTS[self.product]

    @property
    def servers(self) -> list[str]:
        """The running nodes that are not clients."""
        return sorted(
            name for name in self.running if name.startswith("n") and name not in self.foreign
        )

    def launch(self, *names: str, **changes: object) -> None:
        """Start nodes as `spawn` does, and wait for their APIs."""
        self.spawn(*names, **changes)
        self.until(lambda: all(self._request("GET", name, "/none") for name in names))

    def spawn(self, *names: str, **changes: object) -> None:
        """Start nodes. Settings persist across restarts; `join` names the nodes to join."""
        for name in names:
            self.settings[name] = {"join": THREE, **self.settings.get(name, {}), **changes}
            (_HOME / name).mkdir(parents=True, exist_ok=True)
            self._spawn(self.host(name), self._configure(name))
            self.running.add(name)

    def _configure(self, name: str) -> list[str]:
        """Write a node's configuration, and return its command line."""
        own, ip, file = dict(self.settings[name]), self.ip(name), _HOME / name / "config.json"
        hosts = [self.ip(seed) for seed in own.pop("join")]
        port = own.pop("join_port", self.port)
        seeds = [f"{host}:{port}" for host in hosts]
        arguments, config = self._command(name, ip, "", file)
        if self.product == "nomad" and name.startswith("c"):  # A real client would look for clouds.
            flags = ["--node", name, "--bind", ip, "--data-dir", str(self.data(name))]
            flags += ["--servers", ",".join(hosts)]
            return [sys.executable, "-m", "swimnomad", "agent", "--client", *flags]
        joining = {"retry_join": seeds, "retry_interval": "1s"}
        if self.product == "consul":
            is_server = name.startswith("n")
            config |= {"server": is_server, "bootstrap_expect": 3 * is_server, "client_addr": ip}
            config |= joining | own
        elif self.product == "nomad":
            server = config["server"] | {"server_join": joining} | own.pop("server", {})
            config |= own | {"server": server}
        else:
            flag = "-memberlist.join=" if self.product == "dskit" else "--cluster.peer="
            # Alertmanager rejects a repeated flag.
            replaced = (flag, *(given.partition("=")[0] + "=" for given in own.get("flags", [])))
            arguments = [argument for argument in arguments if not argument.startswith(replaced)]
            arguments += [flag + seed for seed in seeds] + own.get("flags", [])
        if self.product == "dskit":
            arguments += [f"-{prefix}.heartbeat-timeout=20s" for prefix in ("ring", "ingester")]
        file.write_text(json.dumps(config))
        return [PROGRAMS[self.product], *arguments]

    def send(self, sent: signal.Signals, *names: str) -> None:
        """Send a signal to nodes. After SIGKILL or SIGTERM, wait until they have exited."""
        for name in names:
            self.processes[self.host(name)].send_signal(sent)
        if sent in (signal.SIGKILL, signal.SIGTERM):
            self.wait_exited(*names)

    def wait_exited(self, *names: str) -> None:
        for name in names:
            self.processes.pop(self.host(name)).wait(60)
            self.running.remove(name)

    def kill(self, *names: str) -> None:
        self.send(signal.SIGKILL, *names)

    def stop(self, *names: str) -> None:
        self.send(signal.SIGTERM, *names)

    def restart(self, *names: str, **changes: object) -> None:
        self.stop(*names)
        self.launch(*names, **changes)

    def wipe(self, *names: str) -> None:
        for name in names:
            shutil.rmtree(self.data(name))

    def shell(self, name: str, command: str) -> None:
        """Run a command line on a node's host, and raise if it fails."""
        done = subprocess.run(
            [*inside(self.host(name)), "sh", "-c", command],
            env={**os.environ, **self.environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        if done.returncode:
            raise RuntimeError(f"{command}: {done.stdout}{done.stderr}")

    def remove_peer(self, via: str, name: str) -> None:
        """Remove a server from the Raft configuration with the product's command."""
        if self.product == "consul":
            flags = f"-http-addr={self.url(via)} -address={self.ip(name)}:{self.raft_port}"
        else:
            flags = f"-address={self.url(via)} -peer-id={self.id_file(name).read_text().strip()}"
        self.shell(via, f"{self.product} operator raft remove-peer {flags}")

    def execute(self, step: Step) -> None:
        """Do one step of a repair, as it was printed."""
        node = self.aliases.get(step["node"], step["node"])
        name = next(name for name in self.settings if node in self._names_of(name))
        match step["action"]:
            case "stop":
                self.stop(name)
            case "start":
                self.launch(name)
            case "run":
                self.shell(name, step["command"])
            case "write":
                Path(step["path"]).write_text(step["content"])
            case "delete":
                Path(step["path"]).unlink()
            case "manual" if self.by_hand:
                self.by_hand({**step, "node": name})
            case _:
                raise RuntimeError(f"cannot do {step}")

    def _names_of(self, name: str) -> tuple[str, ...]:
        return name, self.ip(name), f"{self.ip(name)}:{self.port}"

    # --- the products' own answers ----------------------------------------------------------------

    def _request(self, method: str, name: str, path: str, body: object = None) -> httpx.Response:
        token = self.environment.get("CONSUL_HTTP_TOKEN") or self.environment.get("NOMAD_TOKEN")
        headers = {"Accept": "application/json"}
        headers |= {"Authorization": f"Bearer {token}"} if token else {}
        with httpx.Client(verify=self.tls, trust_env=False, timeout=10) as client:
            return client.request(method, self.url(name) + path, json=body, headers=headers)

    def call(self, name: str, path: str, body: object = None, method: str = "") -> Any:  # noqa: ANN401
        """Return the JSON reply to a GET or, with a body, to a PUT."""
        method = method or ("GET" if body is None else "PUT")
        response = self._request(method, name, path, body).raise_for_status()
        return response.json() if response.content else None

    def until(self, condition: Callable[[], object]) -> None:
        """Wait until a condition is true, and no longer fails."""

        def is_met() -> bool:
            try:
                return bool(condition())
            except httpx.HTTPError, LookupError:
                return False

        self.wait(is_met)

    def members(self, name: str) -> dict[str, str]:
        """Return the status of each member in a node's list, by node name."""
        if self.product == "dskit":
            listed = self.call(name, "/memberlist")["SortedMembers"]
            return {member["Name"][:2]: "alive" for member in listed}
        if self.product == "alertmanager":
            peers = {
                peer["address"] for peer in self.call(name, "/api/v2/status")["cluster"]["peers"]
            }
            return {node: "alive" for node in self.settings if peers & {*self._names_of(node)}}
        reply, statuses = self.call(name, "/v1/agent/members"), {1: "alive", 3: "left", 4: "failed"}
        return {
            member["Name"].partition(".")[0]: statuses.get(member["Status"], member["Status"])
            for member in (reply if self.product == "consul" else reply["Members"])
        }

    def wait_listed(self, observer: str, status: str, *names: str) -> None:
        """Wait until a node lists others with a status; `none` stands for no entry."""
        self.until(
            lambda: all(self.members(observer).get(name, "none") == status for name in names)
        )

    def raft(self, name: str) -> dict[str, str]:
        """Return a server's Raft statistics."""
        agent = self.call(name, "/v1/agent/self")
        return dict(agent["Stats" if self.product == "consul" else "stats"]["raft"])

    def leader(self) -> str:
        """Return the server that leads, or raise `LookupError`."""
        return [name for name in self.servers if self.raft(name)["state"] == "Leader"].pop()

    def voters(self, name: str) -> list[str]:
        """Return the IP addresses of the voters in a server's configuration."""
        peers = self.raft(name)["latest_configuration"].split("}")
        voters = (peer.partition("Address:")[2] for peer in peers if "Suffrage:Voter" in peer)
        return sorted(address.partition(":")[0] for address in voters)

    def ring(self, name: str) -> list[dict[str, Any]]:
        return list(self.call(name, "/ring")["shards"] or ())

    def write(self, name: str, key: str) -> None:
        """Store a key, a namespace or a silence, which must then survive."""
        if self.product == "alertmanager":
            silence = {
                "matchers": [{"name": "key", "value": key, "isRegex": False}],
                "comment": key,
            }
            silence |= {"startsAt": "2020-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z"}
            self.call(name, "/api/v2/silences", {**silence, "createdBy": "test"}, "POST")
        else:
            self.until(lambda: self.accepts_write(name, key))
        self.written.append(key)

    def accepts_write(self, name: str, key: str) -> bool:
        """Try once to store a key or a namespace, and return whether that was acknowledged."""
        path = f"/v1/kv/{key}" if self.product == "consul" else f"/v1/namespace/{key}"
        try:
            return self._request("PUT", name, path, {"Name": key}).is_success
        except httpx.HTTPError:
            return False

    def stored(self, name: str, *, is_stale: bool = False) -> set[str]:
        """Return the keys that a node serves. A stale read returns the server's own copy."""
        mode = "stale" if is_stale else ""
        if self.product == "alertmanager":
            return {silence["comment"] for silence in self.call(name, "/api/v2/silences")}
        if self.product == "consul":
            entries = self.call(name, f"/v1/kv/?recurse&{mode}")
            return {json.loads(base64.b64decode(entry["Value"]))["Name"] for entry in entries}
        return {namespace["Name"] for namespace in self.call(name, f"/v1/namespaces?{mode}")}

    def is_healthy(self) -> bool:
        """Return whether all running nodes form one cluster that has everything written to it."""
        is_nomad = self.product == "nomad"
        gossiping = {*self.servers, *self.foreign} if is_nomad else self.running - self.foreign
        ips = sorted(map(self.ip, self.servers))
        for name in self.servers:
            members = self.members(name)
            listed = {member for member, status in members.items() if status != "left"}
            if listed != gossiping:
                return False
            if self.product == "dskit":
                ring = sorted((entry["address"], entry["state"]) for entry in self.ring(name))
                if ring != [(f"{ip}:9095", "ACTIVE") for ip in ips]:
                    return False
            elif self.written and not self.stored(name) >= set(self.written):
                return False
            if self.product in ("consul", "nomad"):
                voters = set(self.voters(name))
                if voters != set(ips) or any(members[node] != "alive" for node in gossiping):
                    return False
                if self.raft(name)["last_log_index"] != self.raft(self.leader())["last_log_index"]:
                    return False
        nodes = self.call(self.servers[0], "/v1/nodes") if is_nomad else ()
        return all(node["Status"] == "ready" for node in nodes)

    def form_three(self, **settings: object) -> None:
        """Start three nodes, wait until they are one cluster, and write to it."""
        self.launch(*THREE, **settings)
        self.until(self.is_healthy)
        if self.product != "dskit":
            self.write("n1", "before")
            self.until(self.is_healthy)
