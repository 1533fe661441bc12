"""The forms in which a cluster can lack a leader. They belong to the invariant in `leader.py`."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.prose import listed, plural
from swimnomad.tools.diagnose.findings import Confidence, Premise, Repair, RepairStep
from swimnomad.tools.diagnose.state.commands import Shell
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence, raft_evidence, silence_of
from swimnomad.tools.diagnose.state.invariants.invariant import Rank, Violation
from swimnomad.tools.diagnose.state.model.cluster import Cluster, alive_in
from swimnomad.tools.diagnose.state.model.node import Layer, Node, Process, names_of
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST, by_number, either, named, subject

ELECTION_TIME = 30.0
"""Seconds that are enough for any election, even with Consul's default timeouts."""
ELECTIONS_MAX = 6
"""A number of failed elections that takes longer than `ELECTION_TIME` with Consul's timeouts."""
READDRESS_ELECTIONS = 16
"""Number of elections that fail in two minutes, the time that Consul takes to find moved voters."""


def why_leaderless(cluster: Cluster) -> Violation:
    """Return the violation of a cluster that has no leader."""
    if not cluster.peers:
        kind = (
            NotBootstrapped if all(n.is_empty for n in cluster.live_servers) else EmptyAmongUnread
        )
        return kind(cluster, [node for node in cluster.live_servers if node.is_empty])
    present = _present_voters(cluster)
    if len(present) < cluster.quorum:
        if displaced := _displaced_servers(cluster):
            return AddressesAsIds(cluster, displaced)
        return NoQuorum(cluster, [node for node in cluster.voters if node not in present])
    newcomers = [node for node in present if node.raft.is_newcomer]
    if len(present) - len(newcomers) < cluster.quorum:
        return TooFewWithData(cluster, newcomers)
    moved = [node for node in present if node.raft_address != cluster.seats[node.key].address]
    # A server that has moved can still campaign, but no other can ask for its vote.
    if moved and len(present) - len(moved) + 1 < cluster.quorum:
        return AddressChange(cluster, moved)
    if (newest := cluster.reference) and _has_wrong_id(cluster, newest):
        return WrongRaftId(cluster, [newest])
    return FailingElections(cluster, ())


def _present_voters(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.voters if node.is_up and node.is_server]


def _bare_addresses(cluster: Cluster) -> list[Node]:
    """Return the silent voters of which only the address is known."""
    return [node for node in cluster.voters if not (node.is_up or node.id or node.member_name)]


def _displaced_servers(cluster: Cluster) -> list[Node]:
    """Return the servers that may be the missing voters at new addresses.

    These servers have Raft data, but no entry in the configuration. Raft protocol 2 has no IDs, so
    they cannot be matched with their entries. The result is empty unless they would restore the
    quorum.
    """
    displaced = [
        node for node in cluster.live_servers if node.raft.peers and node.key not in cluster.seats
    ]
    votes = len(_present_voters(cluster)) + min(len(_bare_addresses(cluster)), len(displaced))
    return displaced if votes >= cluster.quorum else []


def _has_wrong_id(cluster: Cluster, node: Node) -> bool:
    """Return whether the configuration has another ID at a server's address."""
    seat = cluster.seats.get(node.key)
    return seat is not None and bool(seat.id and node.id) and seat.id != node.id


class Leaderless(Violation):
    """No server leads."""

    rank = Rank.QUORUM
    layer = Layer.RAFT

    @property
    def scope(self) -> Sequence[Node]:
        return self.cluster.involved_servers

    @property
    def is_outage(self) -> bool:
        # The servers that were not read may have a leader of which the others do not know.
        unread = [node for node in self.cluster.unread_servers if node.raft.leader is None]
        seats = self.cluster.seats
        are_all_new = bool(seats) and not any(node.key in seats for node in unread)
        return len(unread) < self.cluster.quorum or are_all_new

    @property
    def _no_leader(self) -> str:
        """The start of a summary. Servers that do not respond may have a leader among them."""
        cluster = self.cluster
        others = [node for node in cluster.voters or cluster.servers if node.raft.leader != ""]
        if len(others) < cluster.quorum:
            return "There is no leader"
        if witnesses := [node for node in cluster.running if node.raft.leader == ""]:
            return f"{subject(witnesses, 'knows', 'know')} of no leader"
        return "No leader could be confirmed"

    def explains(self, other: Violation) -> bool:
        return other.rank is not Rank.GOSSIP  # Raft does not depend on gossip.

    def _failed_elections(self) -> list[int]:
        """Return how many terms each server with data has begun since its last log entry."""
        states = (node.raft for node in self.cluster.live_servers if node.may_have_data)
        return [raft.term - raft.last_log[0] for raft in states if raft.term and raft.last_log]

    def _double_vote_advice(self) -> Iterator[str]:
        if doubles := self.cluster.double_voters:
            yield (
                f"{subject(doubles, 'has', 'each have')} another voter's address, and so two votes."
                " An outdated log can then win an election, and overwrite newer ones."
            )

    def _restart_advice(self) -> Iterator[str]:
        cluster = self.cluster
        acls = "With ACLs, a restarted server refuses every token until there is a leader."
        if len(cluster.unread_servers) == len(cluster.live_servers):
            yield f"The API does not show the servers' IDs, logs or directories. {acls}"
            return
        if cluster.unread_servers:
            yield (
                f"Do not write peers.json yet: {either(names_of(cluster.unread_servers))} may be"
                " running with a newer log, which could not be read."
            )
        if hung := [node for node in cluster.unread_servers if node.view.contact == "hung"]:
            # Consul's `agent/self` waits for a registration that is pending without a leader.
            yield (
                f"Run this command again. If {either(names_of(hung))} still hangs then, resume it,"
                f" or restart it with its data. {acls}"
            )
        else:
            yield f"A restart does not help. {acls}"


def _election_without(doubles: Sequence[Node], stopped: Sequence[Node], shell: Shell) -> Repair:
    """Return the repair that empties the double voters, and lets the stopped voters elect a leader.

    See `Cluster.double_voters`.
    """
    steps = [*map(shell.stop, doubles), *map(shell.move_raft_data, doubles)]
    steps += (shell.by_hand(node, f"Start it at its old address, {node.host}.") for node in stopped)
    rejoin = "Once there is a leader, start it at an address that no other server has."
    steps += (shell.by_hand(node, rejoin) for node in doubles)
    # One double voter steps down before it can commit. Several can commit each other's entries.
    risk = f"Any writes that {named(doubles)} have accepted since they moved are lost."
    return Repair(
        # No API shows whether a double voter has already overwritten one of their logs.
        f"{named(stopped)} still have their data, have not run since {named(doubles)} moved, and"
        " can get their old addresses",
        risk if len(doubles) > 1 else NOTHING_LOST,
        tuple(steps),
        (Premise("stopped", tuple(names_of(stopped))),),
    )


class NoQuorum(Leaderless):
    """Too few voters run as servers."""

    cause = "no-quorum"

    @property
    def confidence(self) -> Confidence:
        return "high" if self.cluster.observers else "medium"

    def summary(self) -> str:
        present, voters = _present_voters(self.cluster), plural(len(self.cluster.voters), "voter")
        if not present:
            down = subject(self.nodes, "is the only voter, and does", "are the voters, and do")
            return f"{self._no_leader}: {down} not respond as a server."
        count = f"only {len(present)} of {voters} {by_number(present, 'is', 'are')}"
        return f"{self._no_leader}: {count} known to run ({named(present)})."

    def known_repairs(self) -> Iterator[Repair]:
        """Offer an election without the double voters, if no other server runs."""
        cluster, doubles = self.cluster, self.cluster.double_voters
        are_stopped = all(node.process is Process.SILENT for node in self.nodes)
        are_alone = bool(doubles) and doubles == cluster.live_servers
        # On Kubernetes, a pod cannot choose its address.
        if are_alone and are_stopped and len(self.nodes) >= cluster.quorum and not cluster.objects:
            yield _election_without(doubles, self.nodes, Shell(cluster))

    def advice(self) -> Iterator[str]:
        yield from self._double_vote_advice()
        yield "Until there is a leader, force-leave, remove-peer and new servers do not help."
        yield from self._restart_advice()


class TooFewWithData(Leaderless):
    """Enough voters run, but some are new servers that only a leader could admit."""

    cause = "no-quorum"

    @property
    def confidence(self) -> Confidence:
        return "high"

    def summary(self) -> str:
        count = len(_present_voters(self.cluster)) - len(self.nodes)
        return (
            f"{self._no_leader}: {subject(self.nodes, 'has', 'have')} lost data or a Raft ID, and"
            f" cannot vote. That leaves {count} of {plural(len(self.cluster.voters), 'voter')}."
        )

    def evidence(self) -> Evidence:
        yield from ((node.name, "waits for a leader to admit it") for node in self.nodes)
        yield from raft_evidence(self.cluster)

    def advice(self) -> Iterator[str]:
        yield "The region stays down by design: an election could erase acknowledged writes."
        yield (
            f"Writes that only {named(self.nodes)} had stored are missing from any repair. If their"
            " latest data directories still exist, start them with those instead."
        )
        yield from self._restart_advice()


class AddressChange(Leaderless):
    """Enough voters run, but not at their addresses in the Raft configuration."""

    cause = "address-change"

    @property
    def may_pass(self) -> bool:
        # After a restart, only the number of failed elections shows how long this has lasted.
        is_recent = max(self._failed_elections(), default=0) < READDRESS_ELECTIONS
        return self.cluster.product.follows_addresses and is_recent

    def summary(self) -> str:
        return (
            f"{self._no_leader}: {subject(self.nodes, 'has a new address', 'have new addresses')},"
            f" and the Raft configuration still has the old {by_number(self.nodes, 'one', 'ones')}."
        )

    def evidence(self) -> Evidence:
        for node in self.nodes:
            seat = self.cluster.seats[node.key]
            yield node.name, f"runs at {node.raft_address}; is a voter at {seat.address}"

    def advice(self) -> Iterator[str]:
        yield from self._double_vote_advice()
        if self.cluster.product.follows_addresses:
            yield (
                "Wait two minutes: once the servers have joined each other,"
                f" {self.cluster.product.title} finds their new addresses by itself."
            )
        yield from self._restart_advice()


class AddressesAsIds(Leaderless):
    """Enough servers with data run, but Raft protocol 2 knows them only by their old addresses."""

    cause = "address-change"

    @property
    def vacated(self) -> Sequence[Node]:
        addresses = _bare_addresses(self.cluster)
        return addresses if len(addresses) <= len(self.nodes) else ()

    def summary(self) -> str:
        return (
            f"{self._no_leader}: Raft protocol 2 identifies voters by address, and"
            f" {subject(self.nodes, 'has', 'have')} Raft data but no voter's address."
        )

    def evidence(self) -> Evidence:
        voters = listed([peer.address for peer in self.cluster.peers if peer.is_voter])
        for node in self.nodes:
            yield node.name, f"runs at {node.raft_address}"
        yield "Raft", f"has the voters {voters}"

    def advice(self) -> Iterator[str]:
        yield self.cluster.product.hints.raft_ids


class WrongRaftId(Leaderless):
    """The server with the newest log cannot campaign, since it is not in its own configuration."""

    cause = "wrong-raft-id"

    def summary(self) -> str:
        name = named(self.nodes)
        return f"{self._no_leader}: {name} is in the Raft configuration under a wrong ID."

    def evidence(self) -> Evidence:
        yield from ((node.name, f"has the ID {node.id}") for node in self.nodes)
        yield from raft_evidence(self.cluster)

    def advice(self) -> Iterator[str]:
        yield from self._double_vote_advice()
        yield "A peers.json with a wrong ID, or a new `node-id` file, is the usual cause."
        yield from self._restart_advice()


class FailingElections(Leaderless):
    """Enough voters seem to run."""

    cause = "no-leader"

    @property
    def may_pass(self) -> bool:
        return self._may_be_electing and not self.cluster.may_lack_voters

    @property
    def _may_be_electing(self) -> bool:
        if self.cluster.double_voters:  # Their brief terms as leader look like progress.
            return False
        contacts = [node.raft.last_contact for node in self.cluster.live_servers]
        is_recent = any(contact is not None and contact <= ELECTION_TIME for contact in contacts)
        # Granting a vote also counts as contact, so require few failed elections too.
        return is_recent and min(self._failed_elections(), default=0) < ELECTIONS_MAX

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        cluster = self.cluster
        running = [node for node in cluster.voters if node.process is Process.RUNNING]
        if len(running) >= cluster.quorum:
            count = f"{len(running)} of {plural(len(cluster.voters), 'voter')}"
            return f"{self._no_leader}, although {count} {by_number(running, 'runs', 'run')}."
        unread = [node for node in cluster.voters if node.process is not Process.RUNNING]
        if any(node.view.url for node in unread):
            problem = subject(unread, "does not respond", "do not respond")
        else:
            problem = subject(unread, "was not asked", "were not asked")
        return f"{self._no_leader}, and {problem}."

    def advice(self) -> Iterator[str]:
        if self.cluster.double_voters:
            yield from self._double_vote_advice()
            yield from self._restart_advice()
            return
        hints = self.cluster.product.hints
        if self._may_be_electing:
            yield "This may be an election. Wait a minute, and run this command again."
        elif all(node.raft.last_contact is None for node in self.cluster.live_servers):
            yield "If the servers were started less than a minute ago, wait for their election."
        yield (
            f"The servers' logs say why their elections fail. Check {hints.rpc} and {hints.tls},"
            " and whether a certificate has expired."
        )


def _one_region(regions: Mapping[str, str], kept: str) -> Repair:
    """Return the repair that moves servers, given with their regions, into the region `kept`."""
    moved = sorted(name for name in regions if regions[name] != kept)
    change = f'Set `region = "{kept}"`, and restart it. Use `datacenter` for its site.'
    old_names = listed([f"{name}.{regions[name]}" for name in moved])
    steps = [RepairStep(name, "manual", content=change) for name in moved]
    forget = f"Wait until gossip lists {old_names} as failed or left. Then use force-leave."
    steps.append(RepairStep(min(regions.keys() - moved), "manual", content=forget))
    condition = f"{listed(sorted(regions))} should form one cluster, and none has a leader"
    return Repair(condition, NOTHING_LOST, tuple(steps))


class NotBootstrapped(Leaderless):
    """No running server has a Raft configuration."""

    cause = "not-bootstrapped"

    def explains(self, other: Violation) -> bool:
        return True  # New servers find each other through gossip.

    def _others(self) -> list[Node]:
        return [node for node in self.cluster.servers if not node.is_up]

    def summary(self) -> str:
        text = f"{self._no_leader}: {subject(self.nodes, 'has', 'have')} no Raft data"
        if len(values := sorted(self.cluster.bootstrap_settings)) > 1:
            text += (
                f", and their values of `bootstrap_expect` conflict ({listed([*map(str, values)])})"
            )
        if others := self._others():
            return f"{text}, and {subject(others, 'does', 'do')} not respond."
        return f"{text}."

    def evidence(self) -> Evidence:
        for node in self.nodes:
            facts = ["no Raft configuration"]
            if node.bootstrap_expect is not None:
                facts.append(f"bootstrap_expect {node.bootstrap_expect or 'not set'}")
            if node.sees is not None:
                servers = sum(other.is_server for other in self.cluster.select(alive_in(node)))
                facts.append(f"sees {plural(servers, 'live server')}")
            yield node.name, "; ".join(facts)
        for node in self.cluster.servers:
            if node.process is not Process.RUNNING:
                yield node.name, silence_of(self.cluster, node)

    def known_repairs(self) -> Iterator[Repair]:
        """Offer one region if the servers are enough only together."""
        cluster = self.cluster
        regions = {node.name: cluster.pool for node in self.nodes}
        regions |= {member.name: member.pool for member in cluster.foreign_servers}
        sizes = Counter(sorted(regions.values()))
        for region, size in sizes.most_common(1):
            if size < cluster.expected_servers <= len(regions) and not self._others():
                yield _one_region(regions, region)

    def advice(self) -> Iterator[str]:
        cluster, count = self.cluster, len(self.nodes)
        if cluster.foreign_servers and count < cluster.expected_servers:
            yield (
                f"`bootstrap_expect` counts only the servers in {cluster.pool}. If that is a new"
                f" region with {plural(count, 'server')}, set it to {count}, and restart."
            )
        yield "If these servers should join an existing cluster, pass one of its addresses too."
        if count > 1 or not cluster.foreign_servers:
            yield (
                "Do not set `bootstrap_expect = 1` on several servers: each starts its own cluster."
            )


class EmptyAmongUnread(NotBootstrapped):
    """The servers that were read have no Raft configuration, but other live ones may have."""

    cause = "not-in-raft"

    @property
    def may_pass(self) -> bool:
        return True  # A new server looks the same until the leader adds it.

    def known_repairs(self) -> Iterator[Repair]:
        return iter(())

    def _unread(self) -> list[Node]:
        return [node for node in self.cluster.live_servers if not node.is_empty]

    def summary(self) -> str:
        return (
            f"{subject(self.nodes, 'has', 'have')} no Raft data and no leader."
            f" {named(self._unread())} could not be read, and may have both."
        )

    def advice(self) -> Iterator[str]:
        yield f"Read {either(names_of(self._unread()))} before you change any server."
        yield "" if self.cluster.objects else self.cluster.api.listen_hint
