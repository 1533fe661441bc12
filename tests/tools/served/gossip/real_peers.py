"""Puts a real program among simulated nodes, and checks that each side sees the other's faults.

    python -m tests.tools.served.gossip.real_peers serf --nodes 1000 --quiet 600 [--encrypt]

It runs in new network and PID namespaces, so the programs end with it.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import httpx

from swimnomad import Cluster
from swimnomad.live.hosts.isolation import sandboxed
from tests.containers.containers_support import wait_for
from tests.tools.served.gossip.wire import KEY, push_pull

ROOT = Path(__file__).resolve().parents[4]
SEED = "127.0.0.1:4648"
PATIENCE = 600
"""Seconds to wait. A partition may heal only with a push/pull, every 180 s among 1,000 nodes."""


class Peer:
    """A real program. `statuses` returns its member list, which is empty while it starts."""

    def __init__(self, number, key, seed):
        self.name, self.host, self.key = f"real-{number}", f"127.9.0.{number}", key
        self.log = Path(f"{self.name}.log")
        with self.log.open("w") as log:
            self.process = subprocess.Popen(self.command(seed), stdout=log, stderr=log)

    def leave(self):
        self.process.send_signal(signal.SIGINT)

    def failure_count(self):
        return self.log.read_text().count("EventMemberFailed")


class Serf(Peer):
    product = "serf"

    def command(self, seed):
        flags = [f"-node={self.name}", f"-bind={self.host}", f"-rpc-addr={self.host}:7373"]
        return ["serf", "agent", *flags, f"-encrypt={self.key}", *[f"-join={seed}"] * bool(seed)]

    def ask(self, verb, *words):
        command = ["serf", verb, f"-rpc-addr={self.host}:7373", *words]
        done = subprocess.run(command, capture_output=True, text=True)
        return "" if done.returncode else done.stdout

    def statuses(self):
        return {line.split()[0]: line.split()[2] for line in self.ask("members").splitlines()}


class Consul(Peer):
    product = "consul"

    def command(self, seed):
        flags = [f"-node={self.name}", f"-bind={self.host}", f"-client={self.host}"]
        flags += [f"-data-dir={self.name}", "-hcl=disable_update_check=true"]
        flags += [f"-encrypt={self.key}", *[f"-join={seed}"] * bool(seed)]
        return ["consul", "agent", "-server", "-bootstrap", *flags]

    def get(self, path):
        try:
            url = f"http://{self.host}:8500/v1/{path}"
            return httpx.get(url, trust_env=False, verify=False).raise_for_status().json()
        except httpx.HTTPError:
            return []

    def statuses(self):
        names = {1: "alive", 2: "leaving", 3: "left", 4: "failed"}
        return {member["Name"]: names[member["Status"]] for member in self.get("agent/members")}

    def leave(self):
        subprocess.run(["consul", "leave", f"-http-addr={self.host}:8500"], check=True)


class Memberlist(Peer):
    product = "memberlist"

    def command(self, seed):
        flags = [f"-name={self.name}", f"-bind={self.host}", f"-join={seed}", f"-key={self.key}"]
        return ["./example", *flags]

    def statuses(self):
        try:
            nodes = push_pull((self.host, 7946), key=self.key).nodes
        except OSError:
            return {}
        return {node.name: ("alive", "alive", "failed", "left")[node.state] for node in nodes}

    def failure_count(self):
        return self.log.read_text().count("as failed")


class Embedded(Peer):
    product = "serf"
    PROGRAM = """
import sys, swimnomad
name, host, seed, key = sys.argv[1:]
with swimnomad.join(seed.split(), name=name, bind=host, keys=key.split()) as member:
    print("status", name, "alive", flush=True)
    for event in member.events():
        if isinstance(event, swimnomad.MembershipEvent):
            status = {"join": "alive", "leave": "left"}.get(event.kind, event.kind)
            print("status", event.member.name, status, flush=True)
"""

    def command(self, seed):
        return [sys.executable, "-c", self.PROGRAM, self.name, self.host, seed, self.key]

    def statuses(self):
        lines = self.log.read_text().split("\n")[:-1]
        return dict(line.split()[1:] for line in lines if line.startswith("status "))

    def failure_count(self):
        return self.log.read_text().count(" failed\n")


PEERS = {"serf": Serf, "consul": Consul, "memberlist": Memberlist, "join": Embedded}


class Pool:
    """Both sides. The current real peer is `peer`."""

    def __init__(self, cluster, peer):
        self.cluster, self.peer = cluster, peer

    def wait(self, what, condition):
        start = self.cluster.now
        while not condition():
            seen = Counter(self.peer.statuses().values()), self.cluster.outside_members()
            assert self.cluster.now < start + PATIENCE, (what, seen)
            self.cluster.run(1)
        print(f"{self.cluster.now - start:5.1f} s  {what}", flush=True)

    @property
    def running(self):
        return [name for name, life in self.cluster.nodes.items() if life == "running"]

    def peer_lists(self, names, status):
        statuses = self.peer.statuses()
        return all(statuses.get(name) == status for name in names)

    def nodes_list_peer(self, status):
        member = self.cluster.outside_members().get(self.peer.name)
        return member is not None and member.seen == {status: len(self.running)}

    def is_whole(self):
        return self.nodes_list_peer("alive") and self.peer_lists(self.running, "alive")


def check_messages(pool):
    """Send events and queries in both directions, and list the keys from the real agent."""
    cluster, serf, size = pool.cluster, pool.peer, len(pool.running) + 1
    cluster.event("outward")
    pool.wait("the peer got an event", lambda: "user-event: outward" in serf.log.read_text())
    reply = cluster.http("node-2", timeout=60).put("/v1/swimnomad/query?name=load")
    assert serf.name in reply.text
    acks = json.loads(serf.ask("query", "-format=json", "-node=node-7", "load"))["Acks"]
    assert acks == ["node-7"]
    with cluster.http("node-7", timeout=60).stream("GET", "/v1/swimnomad/events") as events:
        serf.ask("event", "-coalesce=false", "inward")
        assert any("inward" in line for line in events.iter_lines())
    if serf.key:
        assert f"[{size}/{size}]" in serf.ask("keys", "-list")


def check(kind, nodes, key, quiet):
    peer = kind(1, key, "")
    wait_for("the real program", peer.statuses)
    options = {"listen": "127.0.0.1", "join": peer.host, "overrides": {"encrypt": key or False}}
    with Cluster(nodes, product=kind.product, **options) as cluster:
        pool = Pool(cluster, peer)
        pool.wait("the nodes joined the peer", pool.is_whole)
        cluster.run(quiet)
        result = cluster.result()
        assert (result.flaps, result.outside.members[0].failure_events) == (0, 0)
        assert peer.failure_count() == 0
        print(f"{quiet:5} s  no flap; longest delay {result.outside.longest_delay_s} s", flush=True)
        if kind is Serf:
            check_messages(pool)

        cluster.leave("node-4")
        pool.wait("the peer saw a leave", lambda: pool.peer_lists(["node-4"], "left"))
        cluster.kill("node-3")
        pool.wait("the peer saw a crash", lambda: pool.peer_lists(["node-3"], "failed"))
        if kind is Consul:
            expected = {"passing": nodes - 1, "critical": 1}
            pool.wait(
                "its catalog agrees",
                lambda: Counter(one["Status"] for one in peer.get("health/state/any")) == expected,
            )

        cluster.partition("outside")
        pool.wait("the nodes saw a partition", lambda: pool.nodes_list_peer("failed"))
        pool.wait("the peer saw it", lambda: not pool.peer_lists(pool.running, "alive"))
        cluster.heal()
        pool.wait("it healed", pool.is_whole)

        # A new peer could not leave yet: its broadcast queue is still full of the other members.
        peer.leave()
        pool.wait("the nodes saw a leave", lambda: pool.nodes_list_peer("left"))
        pool.peer = kind(2, key, SEED)
        pool.wait("a second peer joined the nodes", pool.is_whole)
        pool.peer.process.kill()
        pool.wait("the nodes saw a crash", lambda: pool.nodes_list_peer("failed"))

        pool.peer = kind(3, key, SEED)
        pool.wait("a third peer joined", pool.is_whole)
    wait_for("the nodes to leave", lambda: pool.peer_lists(pool.running, "left"))
    print(cluster.result().headline, flush=True)

    options["join"] = pool.peer.host
    with Cluster(nodes, product=kind.product, **options) as pool.cluster:
        pool.wait("a second cluster joined that peer", pool.is_whole)
        assert {member.status for member in pool.cluster.members("node-1")} == {"alive"}
        assert not pool.cluster.events("refutation")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("peer", choices=PEERS)
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--quiet", type=int, default=15, help="seconds without a fault")
    parser.add_argument("--encrypt", action="store_true")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        os.chdir(arguments.inside)
        signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        check(PEERS[arguments.peer], arguments.nodes, KEY * arguments.encrypt, arguments.quiet)
        return
    with tempfile.TemporaryDirectory() as directory:
        if arguments.peer == "memberlist":
            build = ["go", "build", "-buildvcs=false", "-o", f"{directory}/example"]
            subprocess.run(build, cwd=ROOT / "examples/memberlist", check=True)
        command = [sys.executable, "-m", __spec__.name, *sys.argv[1:], f"--inside={directory}"]
        sys.exit(subprocess.run(sandboxed(*command)).returncode)


if __name__ == "__main__":
    main()
