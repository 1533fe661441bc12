"""Clusters of real programs, in network namespaces with no route out.

`run_isolated` calls a function in a new sandbox, where it can create a `Testbed`. That process is
the router between the hosts, and so is the machine from which `probe` and `diagnose` run.
"""

import json
import os
import subprocess
import sys
import tempfile
import time  # noqa: TID251 - real programs
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

import trio  # noqa: TID251

from swimnomad.base.names import Address
from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, inside
from swimnomad.products.catalog import product_named
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.tools.probe import streams
from swimnomad.tools.probe.survey import View, live_members

PROGRAMS = {
    "consul": "consul",
    "nomad": "nomad",
    "serf": "serf",
    "alertmanager": "prometheus-alertmanager",
    "dskit": "dskit-node",
    "memberlist": "memberlist-node",
}
_START_TIME = 180.0
_TABLE = "ip testbed"


def run_isolated(function: Callable[..., object], *arguments: object) -> Any:  # noqa: ANN401 - JSON
    """Call a module-level function in a sandbox. Its arguments and result pass as JSON."""
    spec = sys.modules[function.__module__].__spec__
    assert spec is not None
    with tempfile.TemporaryDirectory() as directory:
        call = json.dumps([directory, spec.name, function.__name__, arguments])
        with subprocess.Popen(
            isolated("reproduce.testbed", call),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=Path(__file__).resolve().parents[1],
        ) as process:
            assert process.stdout is not None
            output = process.stdout.read()
    if not output:
        raise RuntimeError(f"{function.__name__} failed in the sandbox; see standard error")
    return json.loads(output)


class Testbed:
    """Hosts that run one product with its default gossip settings. Node `n1` is on host 0."""

    __test__ = False

    def __init__(self, product: str, hosts: int, key: str = "", label: str = "") -> None:
        self.product, self.key, self.label = product, key, label
        self.port = product_named(product).joining.port
        self.network = HostNetwork(hosts)
        self.hosts = self.network.hosts
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.drop()

    def start(self, host: int, *flags: str, seed: int = 0, name: str = "") -> None:
        """Start a node that joins the one on host `seed`."""
        name, address = name or f"n{host + 1}", self.hosts[host]
        peer = f"{self.hosts[seed]}:{self.port}"
        data = tempfile.mkdtemp(dir=".")
        config = Path(data, "config.json").resolve()
        arguments, settings = self._command(name, address, peer, config)
        config.write_text(json.dumps(settings))
        self._spawn(host, [PROGRAMS[self.product], *arguments, *flags])
        self.wait(lambda: bool(self.view(host)) or bool(flags))

    def _spawn(self, host: int, command: list[str]) -> None:
        with self.log(host).open("ab") as log:
            self.processes[host] = subprocess.Popen(
                [*inside(host), *command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "CHECKPOINT_DISABLE": "1"},
                # If the caller's shell exits, the kernel resumes the paused processes of its group.
                start_new_session=True,
            )

    def _command(
        self, name: str, address: str, peer: str, config: Path
    ) -> tuple[list[str], dict[str, Any]]:
        data = str(config.parent / "data")
        common = {"bind_addr": address, "data_dir": data, "disable_update_check": True}
        if self.product == "consul":
            role = {"server": True, "bootstrap_expect": 1} if address == self.hosts[0] else {}
            settings = {"node_name": name, "retry_join": [peer], "encrypt": self.key, **role}
            return ["agent", f"-config-file={config}"], common | settings
        if self.product == "nomad":  # Only servers: a client queries cloud metadata addresses.
            server = {"enabled": True, "bootstrap_expect": 3, "num_schedulers": 1}
            joining = {"encrypt": self.key, "server_join": {"retry_join": [peer]}}
            consul = dict.fromkeys(
                ("auto_advertise", "server_auto_join", "client_auto_join"), False
            )
            settings = {"name": name, "server": server | joining, "consul": consul}
            return ["agent", f"-config={config}"], common | settings
        if self.product == "serf":
            settings = {"node_name": name, "bind": address, "retry_join": [peer]}
            return ["agent", f"-config-file={config}"], settings | {"encrypt_key": self.key}
        if self.product == "alertmanager":
            flags = [f"--config.file={config}", f"--storage.path={data}", f"--cluster.peer={peer}"]
            flags.append(f"--cluster.listen-address={address}:{self.port}")
            return flags, {"route": {"receiver": "none"}, "receivers": [{"name": "none"}]}
        if self.product == "memberlist":
            return [f"-name={name}", f"-bind={address}", f"-join={peer}"], {}
        flags = [f"-addr={address}", f"-memberlist.nodename={name}", f"-memberlist.join={peer}"]
        flags += [f"-ingester.lifecycler.ID={name}", f"-memberlist.cluster-label={self.label}"]
        return flags, {}

    def form(self, size: int) -> None:
        """Start nodes on the first hosts, and wait until all list each other."""
        for host in range(size):
            self.start(host)
        self.wait_for_members(size)

    def wait_for_members(self, size: int) -> None:
        """Wait until the nodes on the first hosts all list each other."""
        self.wait(lambda: all(len(live_members(self.view(one))) == size for one in range(size)))

    def view(self, host: int) -> View:
        """Return a node's member list."""
        keyring = Keyring((), decode_key(self.key) if self.key else None)
        address, is_dskit = Address(self.hosts[host], self.port), self.product == "dskit"
        request = streams.EMPTY_STATE
        return trio.run(
            lambda: streams.ask(address, request, keyring, self.label, is_dskit=is_dskit)
        ).view

    def log(self, host: int) -> Path:
        """Return the file with a node's output."""
        return Path(f"n{host + 1}.log")

    def drop(self, *matches: str) -> None:
        """Drop the packets that match, in place of earlier rules. `{0}` is the first host."""
        rules = "".join(f"{match.format(*self.hosts)} drop\n" for match in matches)
        chains = "".join(
            f"chain {hook} {{\ntype filter hook {hook} priority 0;\n{rules}}}\n"
            for hook in ("input", "forward", "output")
        )
        script = f"add table {_TABLE}\ndelete table {_TABLE}\ntable {_TABLE} {{\n{chains}}}\n"
        subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)

    def wait(self, condition: Callable[[], bool]) -> None:
        """Poll until a condition is true, or raise `TimeoutError`."""
        deadline = time.monotonic() + _START_TIME
        while not condition():
            if time.monotonic() > deadline:
                logs = (self.log(host).read_text()[-1000:] for host in self.processes)
                raise TimeoutError("\n".join(logs))
            time.sleep(0.1)


def _main() -> None:
    end_with_the_command()
    directory, module, name, arguments = json.loads(sys.argv[-1])
    function = getattr(import_module(module), name)
    os.chdir(directory)
    print(json.dumps(function(*arguments)), flush=True)
    os._exit(0)  # The kernel ends all other processes of the sandbox.


if __name__ == "__main__":
    _main()
