"""The table of consistency checks. Each one uses only what the records state."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from swimnomad.base.prose import abbreviated
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.values import port_in
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.facts.record import FactSheet
from swimnomad.tools.diagnose.findings import Confidence, Finding
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.directory import address_kind
from swimnomad.tools.diagnose.reasoning.events import grouped

Nodes = Sequence[FactSheet]
Problems = Iterator[tuple[Nodes, str]]
"""The nodes concerned, and the rest of a sentence that starts with their names."""
_DOCKER = re.compile(r"172\.(?:1[6-9]|2\d|3[01])\.")
_DECIDE = "Check that these settings are in effect, and that the nodes are meant to be one cluster."
_EVIDENCE_MAX = 8


class Check(NamedTuple):
    """A row of the table."""

    title: str
    find: Callable[[Nodes], Problems]
    keys: str
    """The facts that are cited, separated by spaces. The check needs the first to be stated."""
    advice: str
    """A sentence that may use the fields of `ProductHints`."""
    confidence: Confidence | None = "medium"
    """None if a working cluster may look the same. The result is then a doubt, not a finding."""
    cause: str = "misconfiguration"


def _seeds(node: FactSheet) -> list[str]:
    return [host_of(one) for one in node.every("join")]


def _port(node: FactSheet) -> int:
    return port_in(node["port"]) or BY_NAME[node.product].joining.port


def _live(nodes: Nodes) -> Nodes:
    """Return the live nodes. A configuration without a name may be that of one of the others."""
    named = [node for node in nodes if node.is_running or node.project or node["name"]]
    return [node for node in named or nodes if node["status"] in ("", "alive")]


def _raft_clusters(nodes: Nodes) -> list[list[FactSheet]]:
    """Return the servers of each Nomad region or Consul datacenter."""
    key, default = ("region", "global") if nodes[0].product == "nomad" else ("datacenter", "dc1")
    servers = (one for one in _live(nodes) if one["role"] not in ("false", "client", "node"))
    known = (one for one in servers if one[key] or key not in one.facts)
    return list(grouped(known, lambda one: one[key].lower() or default).values())


def _first_voter(node: FactSheet) -> str:
    return next(map(host_of, node.every("voters")), node["name"])


def _bootstrap(nodes: Nodes) -> Problems:
    for servers in _raft_clusters(nodes):
        own = [one for one in servers if one["bootstrap"] in ("true", "1") or one["expect"] == "1"]
        # Of Weaviate's nodes that expect one voter, only the first in their list bootstraps.
        own = [one for one in own if _first_voter(one) == one["name"]]
        if own[1:] and any(one.is_running or _seeds(one) for one in own):
            leaders = sum(one["state"] == "leader" for one in own)
            seen = f", and Raft lists {leaders} leaders" * (leaders > 1)
            yield own, f"are each set to bootstrap a Raft cluster of their own{seen}"


def _expect(nodes: Nodes) -> Problems:
    for servers in _raft_clusters(nodes):
        own = [one for one in servers if one.number("expect")]
        # The setting has no effect once there is a leader.
        has_leader = any(one["state"] == "leader" for one in servers)
        if (counts := sorted({one["expect"] for one in own}))[1:] and not has_leader:
            yield own, f"expect {abbreviated(counts)} servers, so they cannot bootstrap together"


def _same_id(nodes: Nodes) -> Problems:
    for value, own in grouped(_live(nodes), lambda one: one["id"]).items():
        # Two names at one address are a node that was renamed.
        if value and len({host_of(one["advertise"] or one["raft"]) or one for one in own}) > 1:
            yield own, f"have the same node ID, {value}"


def _labels(nodes: Nodes) -> Problems:
    joins = ((seed, one) for one in nodes if one["label"] for seed in one.every("join"))
    own: dict[FactSheet, str] = {}
    for seed, pairs in grouped(joins, lambda pair: pair[0]).items():
        if len({one["label"] for _, one in pairs}) > 1 and not re.search("[=${}]", seed):
            own |= {one: one["label"] for _, one in pairs}
    if labels := sorted(set(own.values())):
        yield list(own), f"join the same addresses, but have the labels {abbreviated(labels)}"


def _unusable_address(nodes: Nodes) -> Problems:
    for node in (one for one in nodes if one["status"] != "left"):
        kind = address_kind(host := host_of(node["advertise"]))
        remote = [one for one in _seeds(node) if address_kind(one) == "routed"]
        # Real networks use Docker's range too, but then the ring has the same address.
        is_bridged = kind == "container bridge" or (
            _DOCKER.match(host) and node["ring"] not in ("", host)
        )
        if kind in ("link-local", "unspecified") or (kind == "loopback" and remote):
            yield [node], f"advertises the {kind} address {host}, which is not routed"
        elif is_bridged and remote and not any(map(_DOCKER.match, remote)):
            yield (
                [node],
                f"advertises {host}, a container address, to {remote[0]} on another network",
            )


def _published(node: FactSheet) -> set[str]:
    """Return the protocols for which a container with peers elsewhere publishes its gossip port."""
    hosts = {*_seeds(node), *map(host_of, node.every("advertise"))}
    is_local = any(one in node.neighbours or _DOCKER.match(one) or "{{" in one for one in hosts)
    is_remote = not is_local and (
        "routed" in map(address_kind, hosts) or bool(_seeds(node) and node.every("advertise"))
    )
    ports = (re.search(r"(\d+)(?:-(\d+))?(?:/(\w+))?$", one) for one in node.every("ports"))
    own = (one for one in ports if one and int(one[1]) <= _port(node) <= int(one[2] or one[1]))
    return {(one[3] or "tcp").lower() for one in own if is_remote and not node["network"]}


def _tcp_only(nodes: Nodes) -> Problems:
    for node in nodes:
        if _published(node) == {"tcp"} and BY_NAME[node.product].packets == "udp":
            yield [node], f"publishes its gossip port, {_port(node)}, for TCP but not for UDP"


def _container_address(nodes: Nodes) -> Problems:
    for node in nodes:
        if node.is_complete and _published(node) and "advertise" not in node.facts:
            yield [node], "joins a peer outside its Compose file, but advertises its container's IP"


def _no_join(nodes: Nodes) -> Problems:
    seeds = {seed for one in nodes for seed in _seeds(one)}
    is_known = seeds <= {one.name for one in nodes} and all(one.is_complete for one in nodes)
    for node in nodes:
        if node.is_complete and node.number("expect") > 1 and not _seeds(node) and nodes[1:]:
            version = tuple(map(int, re.findall(r"\d+", node["version"])[:3]))
            if is_known and node.name not in seeds:
                yield [node], "has no join address, and no other service joins it"
            elif () < version < BY_NAME[node.product].joining.rejoins_since:
                yield [node], "has no join address, so it can stay alone after a restart"


def _join_port(nodes: Nodes) -> Problems:
    uses, gossip = BY_NAME[nodes[0].product].hints.other_ports, set(map(_port, nodes))
    for node in nodes:
        ports = set(map(port_in, node.every("join")))
        if ports and ports <= uses.keys() - gossip and node["role"] != "false":
            yield [node], f"joins port {min(ports)}, which by default is for {uses[min(ports)]}"


def _replicas(nodes: Nodes) -> Problems:
    for node in nodes:
        factor = node.number("factor")
        for fact in node.facts.get("replicas", ()):
            # Requests need only a majority of the replicas.
            if fact.value.isdecimal() and 0 < int(fact.value) <= factor // 2:
                yield [node], f"has {fact.text}, too few for a replication factor of {factor}"


def _bind_differs(nodes: Nodes) -> Problems:
    for node in nodes:
        bind, host = host_of(node["bind"]), host_of(node["advertise"])
        if bind != host and not {address_kind(bind), address_kind(host)} & {"", "unspecified"}:
            yield [node], f"binds {bind} but advertises {host}"


def _loopback_ring(nodes: Nodes) -> Problems:
    for node in nodes:
        peers = [one for one in _seeds(node) if address_kind(one) != "loopback"]
        if address_kind(node["ring"]) == "loopback" and set(peers) - {"localhost"}:
            yield [node], f"registers {node['ring']} in a ring, but joins {peers[0]}"


def _no_leader(nodes: Nodes) -> Problems:
    own = [one for one in nodes if one["state"]]
    if own[1:] and all(one["state"] != "leader" for one in own):
        yield own, "are listed without a leader"


def _absent(nodes: Nodes) -> Problems:
    for node in nodes:
        if node["status"] == "failed":
            yield [node], "is listed as failed"
        elif node["raft"] and (node["status"] == "left" or node.name == node["raft"]):
            yield [node], "is a Raft peer, but no live member"


_BAD = "bad-advertise-address"
_ADVERTISE = "Set {advertise} to an address that every peer can reach."
_EXPECT = "Give all servers the same expected number of servers, and let none bootstrap alone."
CHECKS = (
    Check("bootstrap settings", _bootstrap, "bootstrap expect state", _EXPECT),
    Check("bootstrap settings", _expect, "expect", _EXPECT, "low"),
    Check("node IDs", _same_id, "id", "Give each node its own ID.", cause="name-conflict"),
    Check("labels", _labels, "label",
          "If they are one cluster, finish the rollout of its label. If not, correct {join}."),
    Check("advertised addresses", _unusable_address, "advertise ring join", _ADVERTISE, cause=_BAD),
    Check("published ports", _tcp_only, "ports", "Publish the port a second time, with `/udp`."),
    Check("published ports", _container_address, "ports join", _ADVERTISE, cause=_BAD),
    Check("join addresses", _no_join, "join expect version", "List its peers in {join}.", "low"),
    Check("join addresses", _join_port, "join", "In {join}, use {port}.", cause="join-failed"),
    Check("replicas", _replicas, "replicas factor", "Add replicas, or lower the factor."),
    Check("bind addresses", _bind_differs, "bind advertise",
          "Unless NAT forwards all gossip, correct {advertise}. `swimnomad probe` tests that.",
          None, _BAD),
    Check("ring addresses", _loopback_ring, "ring",
          "Unless it is the only instance, set `instance_addr` to an address that peers can reach.",
          None),
    Check("leaders", _no_leader, "state", "If the list is complete, add their logs.", None),
    Check("member states", _absent, "status raft", "Add its log.", None),
)  # fmt: skip


def check_nodes(nodes: Nodes) -> tuple[list[Finding], list[Finding]]:
    """Return the findings about the nodes, and the doubts."""
    findings: list[Finding] = []
    doubts: list[Finding] = []
    for group in grouped(nodes, lambda one: (one.product, one.project)).values():
        for check in CHECKS:
            for own, problem in check.find(group):
                (findings if check.confidence else doubts).append(_finding(check, own, problem))
    return findings, doubts


def checked_titles(nodes: Nodes) -> list[str]:
    """Return the titles of the checks for which the nodes state something."""
    stated = {key for node in nodes for key in node.facts if node[key]}
    return list(dict.fromkeys(one.title for one in CHECKS if one.keys.split()[0] in stated))


def _finding(check: Check, nodes: Nodes, problem: str) -> Finding:
    names = tuple(sorted(node.name for node in nodes))
    evidence = [
        LogEvent(time=0, writer=node.name, kind=MessageKind.OTHER, file=file, line=line, text=text)
        for key in check.keys.split()
        for node in nodes
        for _, text, file, line in node.facts.get(key, ())
    ]
    advice = check.advice.format_map(BY_NAME[nodes[0].product].hints._asdict())
    summary, cited = f"{abbreviated(names)} {problem}.", tuple(evidence[:_EVIDENCE_MAX])
    level = check.confidence or "low"
    return Finding(
        check.cause,
        names,
        level,
        None,
        None,
        summary,
        cited,
        decide=_DECIDE,
        advice=(advice,),
        is_stated=True,
    )
