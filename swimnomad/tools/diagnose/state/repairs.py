"""Builds findings and the steps of their repairs. Text from nodes is quoted for a shell."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from pathlib import PurePosixPath

from swimnomad.base.names import Address
from swimnomad.base.prose import listed
from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.api import RaftTools
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.findings import (
    EVIDENCE_MAX,
    Confidence,
    Finding,
    Observation,
    Repair,
    RepairStep,
)
from swimnomad.tools.diagnose.state.raft_cluster import Presence, RaftCluster, Voter, names_of

NOTHING_LOST = "Nothing is lost."


def finding(
    cause: str,
    nodes: Iterable[str],
    summary: str,
    evidence: Iterable[tuple[str, str]],
    *,
    repairs: Iterable[Repair] = (),
    advice: Iterable[str] = (),
    confidence: Confidence = "high",
) -> Finding:
    """Return a finding without times. `evidence` has a node and its answer in each pair."""
    observations = [Observation(0.0, node, text) for node, text in evidence]
    return Finding(
        cause=cause,
        nodes=tuple(nodes),
        confidence=confidence,
        start=None,
        end=None,
        summary=summary,
        observations=tuple(observations[:EVIDENCE_MAX]),
        repairs=tuple(repairs),
        advice=tuple(filter(None, advice)),
    )


def by_number(items: Sequence[object], one: str, several: str) -> str:
    """Return the wording that agrees with the number of items."""
    return one if len(items) == 1 else several


def either(names: Sequence[str]) -> str:
    """Join names as in `a, b or c`."""
    return " or ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def manual(node: str, instruction: str) -> RepairStep:
    """Return a step that no command can do."""
    return RepairStep(node, "manual", content=instruction)


def start_again(names: Sequence[str], condition: str) -> Repair:
    """Return the repair that starts stopped nodes as they were."""
    return Repair(condition, NOTHING_LOST, tuple(RepairStep(name, "start") for name in names))


def promote_again(names: Sequence[str]) -> Repair:
    """Return the repair for voters that run as clients."""
    text = "Restore its server configuration, keep its data directory, and restart it."
    condition = f"{listed(names)} should not run as {by_number(names, 'a client', 'clients')}"
    return Repair(condition, NOTHING_LOST, tuple(manual(name, text) for name in names))


def raft_evidence(cluster: RaftCluster) -> list[tuple[str, str]]:
    """Return what each server says, and what is known about the voters that say nothing."""
    names = {view.raft_address: view.name for view in cluster.servers}
    names |= {voter.peer.address: voter.name for voter in cluster.voters}
    evidence = []
    for view in cluster.answered:
        if view.peers is None:
            continue
        leader = view.leader and names.get(view.leader, view.leader)
        voters = [names.get(peer.address, peer.address) for peer in view.peers if peer.is_voter]
        parts = [f"leader {leader}" if leader else "no leader"]
        parts.append(f"voters {listed(sorted(voters))}" if voters else "no Raft configuration")
        if view.raft and voters:
            term, index = view.raft.last_log
            parts.append(f"term {view.raft.term}, last log entry {index} of term {term}")
        evidence.append((view.name, "; ".join(parts)))
    evidence += [(voter.name, "runs as a client") for voter in cluster.having(Presence.DEMOTED)]
    for voter in cluster.voters:
        if voter.view is None or not voter.view.has_answered:
            parts = [voter.view.problem if voter.view else "not asked"]
            if voter.member:
                parts.append(f"listed as {voter.member.status}")
            elif cluster.server_members:
                parts.append("in no member list")
            evidence.append((voter.name, "; ".join(parts)))
    return evidence


class RaftSteps:
    """The steps that act on one Raft cluster."""

    def __init__(self, cluster: RaftCluster) -> None:
        api = cluster.product.api
        assert api is not None
        assert api.tools is not None
        self.tools: RaftTools = api.tools
        self._id_file = PurePosixPath(api.tools.directory).with_name("node-id")
        self._stamp = f"{datetime.fromtimestamp(cluster.time, UTC):%Y%m%d-%H%M%S}"

    def command(self, template: str, via: NodeView, *targets: str) -> str:
        """Fill in a command line that is sent to a node's API."""
        words = shlex.join(targets)
        # A name must not become a flag.
        if any(target.startswith("-") for target in targets) and " {target}" in template:
            words = f"-- {words}"
        return template.format(url=shlex.quote(via.url), target=words)

    def run(self, template: str, via: NodeView, *targets: str) -> RepairStep:
        """Return the step that runs a command on a node."""
        return RepairStep(via.name, "run", command=self.command(template, via, *targets))

    def join(self, view: NodeView, target: NodeView) -> RepairStep:
        """Return the step that joins a node to another."""
        return self.run(self.tools.join, view, str(Address(target.host, target.gossip_port)))

    def backup_file(self, view: NodeView, name: str, suffix: str) -> str:
        """Return a new path next to a server's Raft directory, or else a relative one."""
        directory = _raft_directory(view)
        return str((directory.parent if directory else PurePosixPath()) / name) + (
            f"-{self._stamp}{suffix}"
        )

    def keep_raft_directory(self, name: str, view: NodeView | None, *, empties: bool) -> RepairStep:
        """Return the step that copies a stopped server's Raft data, or moves it out of the way."""
        if view is None or (directory := _raft_directory(view)) is None:
            verb = "Move" if empties else "Copy"
            return manual(name, f"{verb} `{self.tools.directory}` in `data_dir` to a safe place.")
        paths = shlex.join([str(directory), self.backup_file(view, "raft-backup", "")])
        return RepairStep(name, "run", command=f"{'mv' if empties else 'cp -a'} {paths}")

    def move_node_id(self, view: NodeView) -> RepairStep:
        """Return the step after which a stopped server generates a new ID."""
        if (directory := _raft_directory(view)) is None:
            return manual(view.name, f"Remove the file `{self._id_file}` from `data_dir`.")
        paths = [str(directory.with_name("node-id")), self.backup_file(view, "node-id-backup", "")]
        return RepairStep(view.name, "run", command=f"mv {shlex.join(paths)}")

    def recover(self, servers: Sequence[NodeView]) -> list[RepairStep]:
        """Return the steps that make these servers the only voters."""
        is_old = any(view.raft and view.raft.protocol < 3 for view in servers)
        content = json.dumps(
            [
                view.raft_address
                if is_old
                else {"id": view.id, "address": view.raft_address, "non_voter": False}
                for view in servers
            ]
        )
        steps = [RepairStep(view.name, "stop") for view in servers]
        for view in servers:
            steps.append(self.keep_raft_directory(view.name, view, empties=False))
            if directory := _raft_directory(view):
                path = str(directory / "peers.json")
                steps.append(RepairStep(view.name, "write", path=path, content=content))
            else:
                steps.append(self._write_by_hand(view.name, content))
        return steps + [RepairStep(view.name, "start") for view in servers]

    def recover_unread(self, voters: Sequence[Voter]) -> list[RepairStep]:
        """Like `recover`, for servers whose IDs and directories the API does not show."""
        peers = [
            {"id": f"ID OF {voter.name}", "address": voter.peer.address, "non_voter": False}
            for voter in voters
        ]
        note = f" Each server's ID is in its file `{self._id_file}` in `data_dir`."
        steps = [RepairStep(name, "stop") for name in names_of(voters)]
        for name in names_of(voters):
            steps.append(self.keep_raft_directory(name, None, empties=False))
            steps.append(self._write_by_hand(name, json.dumps(peers), note))
        return steps + [RepairStep(name, "start") for name in names_of(voters)]

    def _write_by_hand(self, name: str, content: str, note: str = "") -> RepairStep:
        path = f"{self.tools.directory}/peers.json"
        return manual(name, f"Write `{path}` in `data_dir`: `{content}`.{note}")

    def empty_and_join(
        self, servers: Sequence[tuple[str, NodeView | None]], target: NodeView
    ) -> list[RepairStep]:
        """Return the steps that set the data of named servers aside, and join them to another."""
        steps = [RepairStep(name, "stop") for name, _ in servers]
        # One at a time: empty servers that meet before they join would elect their own leader.
        for name, view in servers:
            steps.append(self.keep_raft_directory(name, view, empties=True))
            if view is None or view.bootstrap_expect == 1:
                text = "Remove `bootstrap` or `bootstrap_expect = 1` from its configuration"
                steps.append(manual(name, f"{text}{'' if view else ', if it has that'}."))
            steps.append(RepairStep(name, "start"))
            address = Address(target.host, target.gossip_port)
            steps.append(self.join(view, target) if view else manual(name, f"Join {address}."))
        return steps

    def open_raft_port(self, name: str, address: str) -> RepairStep:
        """Return the step that lets the other servers reach a server."""
        port = address.rpartition(":")[2]
        return manual(name, f"Allow TCP port {port} of {host_of(address)} from all other servers.")


def _raft_directory(view: NodeView) -> PurePosixPath | None:
    """Return a server's Raft directory, unless it is unknown, relative, or a Windows path."""
    path = PurePosixPath(view.raft_directory)
    return path if path.is_absolute() else None
