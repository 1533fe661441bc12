"""The consistency checks, which find mistakes in what the nodes state about themselves.

A check reads only `NodeFacts`, such as settings and member tables. It does not use symptoms.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import filterfalse
from typing import NamedTuple

from swimnomad.base.durations import duration_text
from swimnomad.base.prose import abbreviated, plural
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.values import port_in
from swimnomad.products.joining import Fact
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.facts.probe_timing import probe_timings
from swimnomad.tools.diagnose.facts.record import MemberStatus, NodeFacts, Role, list_items
from swimnomad.tools.diagnose.findings import EVIDENCE_MAX, Confidence, Finding
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.directory import AddressKind, address_kind
from swimnomad.tools.diagnose.reasoning.events import grouped

Nodes = Sequence[NodeFacts]
Problems = Iterator[tuple[Nodes, str]]
"""The results of a check: pairs of some nodes, and a sentence about them without its subject."""
_DOCKER = re.compile(r"172\.(?:1[6-9]|2\d|3[01])\.")
_DOWN = ("down", "disconnected")
_DECIDE = "Check that these settings are in effect, and that the nodes are meant to be one cluster."


class Check(NamedTuple):
    """A row of the table."""

    title: str
    find: Callable[[Nodes], Problems]
    cites: Sequence[Fact]
    """The facts that are shown as evidence. The check runs only if the first one is known."""
    advice: str
    """A sentence that may use the fields of `ProductHints`."""
    confidence: Confidence | None = "medium"
    """The confidence of the finding. With None, the check gives a doubt instead of a finding.

    Use None if a working cluster may look the same.
    """
    cause: str = "misconfiguration"
    decide: str = _DECIDE


def _seeds(node: NodeFacts) -> list[str]:
    return [host_of(address) for address in node.join]


def _port(node: NodeFacts) -> int:
    return node.port or BY_NAME[node.product].joining.port


def _live(nodes: Nodes) -> Nodes:
    """Return the nodes that are not listed with a status other than alive.

    A configuration without a node name is left out if there are other nodes, because it may
    describe one of them.
    """
    named = [node for node in nodes if node.is_running or node.project or node.node_name]
    return [node for node in named or nodes if node.status in (None, MemberStatus.ALIVE)]


def _raft_clusters(nodes: Nodes) -> Iterable[Nodes]:
    """Return the servers of each Nomad region or Consul datacenter."""
    servers = [node for node in _live(nodes) if node.may_be_server]
    if any(server.product == "nomad" for server in servers):
        located = (server for server in servers if not server.is_template(Fact.REGION))
        return grouped(located, lambda server: server.region.lower() or "global").values()
    located = (server for server in servers if not server.is_template(Fact.DATACENTER))
    return grouped(located, lambda server: server.datacenter.lower() or "dc1").values()


def _bootstraps_alone(node: NodeFacts) -> bool:
    # If several Weaviate nodes expect one voter, only the first in their voter list bootstraps.
    is_first = not node.voters or host_of(node.voters[0]) == node.node_name
    return is_first and (node.bootstrap or node.bootstrap_expect == 1)


def _bootstrap(nodes: Nodes) -> Problems:
    for servers in _raft_clusters(nodes):
        founders = list(filter(_bootstraps_alone, servers))
        if len(founders) > 1 and any(server.is_running or server.join for server in founders):
            leaders = [server for server in founders if server.is_leader]
            proof = f", and Raft lists {len(leaders)} leaders" if len(leaders) > 1 else ""
            yield founders, f"are each set to bootstrap a Raft cluster of their own{proof}"


def _expect(nodes: Nodes) -> Problems:
    for servers in _raft_clusters(nodes):
        waiting = [server for server in servers if server.bootstrap_expect]
        counts = sorted({str(server.bootstrap_expect) for server in waiting})
        # The setting has no effect once there is a leader.
        if len(counts) > 1 and not any(server.is_leader for server in servers):
            problem = f"expect {abbreviated(counts)} servers, so they cannot bootstrap together"
            yield waiting, problem


def _same_id(nodes: Nodes) -> Problems:
    for node_id, owners in grouped(_live(nodes), lambda node: node.node_id).items():
        # Two names at one address are a node that was renamed.
        distinct = {host_of(node.advertise or node.raft_address) or node for node in owners}
        if node_id and len(distinct) > 1:
            yield owners, f"have the same node ID, {node_id}"


def _labels(nodes: Nodes) -> Problems:
    labelled = [node for node in nodes if node.label]
    conflicting: dict[NodeFacts, str] = {}
    for seed in dict.fromkeys(seed for node in labelled for seed in node.join):
        joiners = {node: node.label for node in labelled if seed in node.join}
        if len(set(joiners.values())) > 1 and not re.search("[=${}]", seed):
            conflicting |= joiners
    if conflicting:
        labels = abbreviated(sorted(set(conflicting.values())))
        yield list(conflicting), f"join the same addresses, but have the labels {labels}"


def _unusable_address(nodes: Nodes) -> Problems:
    for node in (node for node in nodes if node.status is not MemberStatus.LEFT):
        host = host_of(node.advertise)
        kind = address_kind(host)
        remote = [seed for seed in _seeds(node) if address_kind(seed) is AddressKind.ROUTED]
        is_never_routed = kind in (AddressKind.LINK_LOCAL, AddressKind.UNSPECIFIED)
        # Real networks also use Docker's range. There, the ring address equals the gossip address.
        is_docker = _DOCKER.match(host) and node.ring_address not in ("", host)
        is_bridged = kind is AddressKind.CONTAINER_BRIDGE or is_docker
        if is_never_routed or (kind is AddressKind.LOOPBACK and remote):
            yield [node], f"advertises the {kind} address {host}, which is not routed"
        elif is_bridged and remote and not any(map(_DOCKER.match, remote)):
            problem = f"advertises {host}, a container address, to {remote[0]} on another network"
            yield [node], problem


def _published(node: NodeFacts) -> set[str]:
    """Return the protocols for which a container publishes its gossip port.

    The result is empty unless the container has peers on other hosts, and so needs that port.
    """
    # Read the raw statements, so that an address template counts too.
    advertised = list_items(node.statements.get(Fact.ADVERTISE, ()))
    hosts = set(map(host_of, (*node.join, *advertised)))
    is_local = any(host in node.neighbours or _DOCKER.match(host) or "{{" in host for host in hosts)
    is_remote = AddressKind.ROUTED in map(address_kind, hosts) or (node.join and advertised)
    if is_local or not is_remote or node.network_mode:
        return set()
    return {protocol for ports, protocol in node.published_ports if _port(node) in ports}


def _tcp_only(nodes: Nodes) -> Problems:
    for node in nodes:
        uses_udp = BY_NAME[node.product].packets == "udp" and Fact.GOSSIP_TLS not in node.statements
        if uses_udp and _published(node) == {"tcp"}:
            yield [node], f"publishes its gossip port, {_port(node)}, for TCP but not for UDP"


def _container_address(nodes: Nodes) -> Problems:
    for node in nodes:
        if node.is_complete and _published(node) and Fact.ADVERTISE not in node.statements:
            yield [node], "joins a peer outside its Compose file, but advertises its container's IP"


def _may_discover_peers(node: NodeFacts) -> bool:
    """Return whether a node may reach a Consul agent, which Nomad asks for peers by default."""
    is_supported = Fact.DISCOVERY in BY_NAME[node.product].joining.facts_at
    return is_supported and (Fact.DISCOVERY in node.statements or bool(node.network_mode))


def _no_join(nodes: Nodes) -> Problems:
    seeds = {seed for node in nodes for seed in _seeds(node)}
    is_known = seeds <= {node.name for node in nodes} and all(node.is_complete for node in nodes)
    for node in filterfalse(_may_discover_peers, nodes):
        if node.is_complete and node.bootstrap_expect > 1 and not node.join and len(nodes) > 1:
            if is_known and node.name not in seeds:
                yield [node], "has no join address, and no other service joins it"
            elif node.version and node.version < BY_NAME[node.product].joining.rejoins_since:
                yield [node], "has no join address, so it can stay alone after a restart"


def _join_port(nodes: Nodes) -> Problems:
    uses, gossip = BY_NAME[nodes[0].product].hints.other_ports, set(map(_port, nodes))
    for node in nodes:
        ports = set(map(port_in, node.join))
        if ports and ports <= uses.keys() - gossip and node.role is not Role.SERVER_DISABLED:
            yield [node], f"joins port {min(ports)}, which by default is for {uses[min(ports)]}"


def _removed_join(nodes: Nodes) -> Problems:
    product = BY_NAME[nodes[0].product]
    removed_in = product.joining.deprecated_join_removed_in
    release = f"{product.title} {'.'.join(map(str, removed_in))}"
    for node in nodes:
        if node.deprecated_join and node.version >= removed_in:
            yield [node], f"sets {abbreviated(node.deprecated_join)}, which {release} has removed"


def _is_zone_aware(node: NodeFacts) -> bool:
    if node.zone_aware is not None:
        return node.zone_aware
    layout = BY_NAME[node.product].layout
    return bool(layout and any(chart.is_zone_aware for chart in layout.charts))


def _replicas(nodes: Nodes) -> Problems:
    for node in nodes:
        factor = node.replication_factor
        for setting, count in node.replicas:
            if "ingester." in setting and _is_zone_aware(node):
                continue  # The chart starts at least one pod in each zone.
            if 0 < count <= factor // 2:  # Requests need only a majority of the replicas.
                yield [node], f"has {setting}, too few for a replication factor of {factor}"


def _probe_timeout(nodes: Nodes) -> Problems:
    for node in nodes:
        for pool, interval, timeout in probe_timings(node):
            if 0 < interval <= timeout:  # An interval of 0 turns probing off.
                problem = (
                    f"gives {pool.title} a probe timeout of {duration_text(timeout)} and a probe"
                    f" interval of {duration_text(interval)}, which leaves no time for indirect"
                    " probes. One lost packet then makes a healthy member suspect"
                )
                yield [node], problem


def _bind_differs(nodes: Nodes) -> Problems:
    for node in nodes:
        bind, host = host_of(node.bind), host_of(node.advertise)
        kinds = {address_kind(bind), address_kind(host)}
        if bind != host and kinds.isdisjoint({None, AddressKind.UNSPECIFIED}):
            yield [node], f"binds {bind} but advertises {host}"


def _loopback_ring(nodes: Nodes) -> Problems:
    for node in nodes:
        peers = [seed for seed in _seeds(node) if address_kind(seed) is not AddressKind.LOOPBACK]
        if address_kind(node.ring_address) is AddressKind.LOOPBACK and set(peers) - {"localhost"}:
            yield [node], f"registers {node.ring_address} in a ring, but joins {peers[0]}"


def _no_leader(nodes: Nodes) -> Problems:
    peers = [node for node in nodes if node.is_leader is not None]
    if len(peers) > 1 and not any(peer.is_leader for peer in peers):
        yield peers, "are listed without a leader"


def _absent(nodes: Nodes) -> Problems:
    for node in nodes:
        is_nameless = node.name == node.raft_address  # Raft lists a non-member as `(unknown)`.
        if node.status is MemberStatus.FAILED:
            yield [node], "is listed as failed"
        elif node.raft_address and (node.status is MemberStatus.LEFT or is_nameless):
            yield [node], "is a Raft peer, but no live member"


def _separate_lists(nodes: Nodes) -> Problems:
    for servers in _raft_clusters([node for node in nodes if node.region or node.datacenter]):
        lists: dict[str, list[NodeFacts]] = {}
        for server in servers:
            for header in server.listed_in:
                lists.setdefault(header, []).append(server)
        largest = max(map(set, lists.values()), key=len, default=set[NodeFacts]())
        if other := next(filter(largest.isdisjoint, lists.values()), None):
            names = abbreviated(sorted(server.name for server in other))
            problem = f"the member list with {names} shares no live server with that of the others"
            yield [*other, *filter(largest.__contains__, servers)], f"are split: {problem}"


def _few_members(nodes: Nodes) -> Problems:
    for node in nodes:
        if 0 < node.member_count < len(set(node.join)):
            peers, members = (
                plural(len(set(node.join)), "peer"),
                plural(node.member_count, "member"),
            )
            yield [node], f"has {peers} configured, but its cluster has {members}"


def _only_member(nodes: Nodes) -> Problems:
    for node in nodes:
        if node.member_count == 1:
            yield [node], "counts itself as the only member of its cluster"


def _down_on_live_agent(nodes: Nodes) -> Problems:
    for node in nodes:
        if node.client_status in _DOWN and node.status is MemberStatus.ALIVE:
            yield [node], f"runs as a server, but its client is {node.client_status}"


def _down_client(nodes: Nodes) -> Problems:
    for node in nodes:
        if node.client_status in _DOWN and node.status is not MemberStatus.ALIVE:
            yield [node], f"is listed as a client that is {node.client_status}"


_ADVERTISE = "Set {advertise} to an address that every peer can reach."
_EXPECT = "Give all servers the same expected number of servers, and let none bootstrap alone."
_CLIENT = (
    "Check that the client reaches a current server on {rpc}. If `nomad node config -servers` lists"
    " only replaced ones, correct that with `-update-servers`, which leaves its tasks running."
)
CHECKS = (
    Check("bootstrap settings", _bootstrap, [Fact.BOOTSTRAP, Fact.BOOTSTRAP_EXPECT, Fact.IS_LEADER],
          _EXPECT + " {reunite}."),
    Check("bootstrap settings", _expect, [Fact.BOOTSTRAP_EXPECT], _EXPECT, "low"),
    Check("node IDs", _same_id, [Fact.NODE_ID], "Give the clone a new ID; keep the original's.",
          cause="name-conflict"),
    Check("labels", _labels, [Fact.LABEL],
          "If they are separate clusters, correct {join}: one label would merge them. If they are"
          " one cluster, finish the rollout of its label."),
    Check("advertised addresses", _unusable_address, [Fact.ADVERTISE, Fact.RING_ADDRESS, Fact.JOIN],
          _ADVERTISE, cause="bad-advertise-address"),
    Check("published ports", _tcp_only, [Fact.PUBLISHED_PORTS],
          "Publish the port a second time, with `/udp`."),
    Check("published ports", _container_address, [Fact.PUBLISHED_PORTS, Fact.JOIN],
          _ADVERTISE, cause="bad-advertise-address"),
    Check("join addresses", _no_join, [Fact.JOIN, Fact.BOOTSTRAP_EXPECT, Fact.VERSION],
          "List its peers in {join}, unless it already has a leader and data of its own.", "low"),
    Check("join addresses", _join_port, [Fact.JOIN], "In {join}, use {port}.", cause="join-failed"),
    Check("join addresses", _removed_join, [Fact.DEPRECATED_JOIN, Fact.VERSION],
          "Move each of these settings into the block `server_join`, inside `server`.",
          decide="Check that this configuration is in effect."),
    Check("replicas", _replicas, [Fact.REPLICAS, Fact.REPLICATION_FACTOR],
          "Add replicas. A lower factor works too, but then one lost disk can lose data."),
    Check("probe timeouts", _probe_timeout, [Fact.PROBE_TIMING],
          "Set the probe timeout well below the probe interval, for example to half of it.",
          decide="Check that these settings are in effect, and that no other file changes them."),
    Check("member lists", _separate_lists, [Fact.LISTED_IN], "{reunite}.", cause="split-view",
          decide="Check that the lists are complete, and from the same time and installation."),
    Check("member counts", _few_members, [Fact.MEMBER_COUNT, Fact.JOIN],
          "Check that the peers in {join} run and resolve, and that {port} is open.",
          cause="join-failed", decide="Check that the metrics and the settings are of one node."),
    Check("client states", _down_on_live_agent, [Fact.CLIENT_STATUS, Fact.STATUS], _CLIENT,
          cause="rpc-failure", decide="Look for failed heartbeats in its log."),
    Check("client states", _down_client, [Fact.CLIENT_STATUS], _CLIENT, None),
    Check("member counts", _only_member, [Fact.MEMBER_COUNT],
          "If it should have peers, check {join}.", None),
    Check("bind addresses", _bind_differs, [Fact.BIND, Fact.ADVERTISE],
          "Unless NAT forwards all gossip, correct {advertise}. `swimnomad probe` tests that.",
          None, "bad-advertise-address"),
    Check("ring addresses", _loopback_ring, [Fact.RING_ADDRESS],
          "Unless it is the only instance, set `instance_addr` to an address that peers can reach.",
          None),
    Check("leaders", _no_leader, [Fact.IS_LEADER],
          "Check that the list is complete.", None),
    Check("member states", _absent, [Fact.STATUS, Fact.RAFT_ADDRESS],
          "Check whether it is running.", None),
)  # fmt: skip


def check_nodes(nodes: Nodes) -> tuple[list[Finding], list[Finding]]:
    """Return the findings about the nodes, and the doubts."""
    findings: list[Finding] = []
    doubts: list[Finding] = []
    for group in _clusters(nodes):
        for check in CHECKS:
            results = findings if check.confidence else doubts
            results += (_finding(check, *problem) for problem in check.find(group))
    return _distinct(findings), _distinct(doubts)


def _clusters(nodes: Nodes) -> Iterator[Nodes]:
    """Yield the nodes that run together. The profiles of a Compose file may be alternatives."""
    for group in grouped(nodes, lambda node: (node.product, node.project)).values():
        profiles = sorted({profile for node in group for profile in node.profiles})
        for profile in profiles or [""]:
            yield [node for node in group if not node.profiles or profile in node.profiles]


def _distinct(findings: Sequence[Finding]) -> list[Finding]:
    """Remove duplicate findings, which arise if a Compose service runs with several profiles."""
    distinct = {}
    for finding in findings:
        distinct[finding.summary, frozenset(line.file for line in finding.evidence)] = finding
    return list(distinct.values())


def checked_titles(nodes: Nodes) -> list[str]:
    """Return the titles of the checks for which the nodes state something."""
    stated = {fact for node in nodes for fact in node.statements if not node.is_template(fact)}
    return list(dict.fromkeys(check.title for check in CHECKS if check.cites[0] in stated))


def _finding(check: Check, nodes: Nodes, problem: str) -> Finding:
    names = tuple(sorted(node.name for node in nodes))
    evidence = [
        LogEvent(time=0, writer=node.name, kind=MessageKind.OTHER, file=file, line=line, text=text)
        for fact in check.cites
        for node in nodes
        for _value, text, file, line, _key in node.statements.get(fact, ())
    ]
    advice = check.advice.format_map(BY_NAME[nodes[0].product].hints._asdict())
    return Finding(
        cause=check.cause,
        nodes=names,
        confidence=check.confidence or "low",
        start=None,
        end=None,
        summary=f"{abbreviated(names)} {problem}.",
        evidence=tuple(evidence[:EVIDENCE_MAX]),
        decide=check.decide,
        advice=(advice,),
        is_stated=True,
    )
