"""The state machine that bootstraps a region and runs the leader's periodic tasks.

The leader runs each of these on a timer:

- Heartbeats: confirm leadership, then mark overdue nodes as down.
- Sweep: reconcile Raft's peers with the member list. Member events also trigger this per server.
- Autopilot: force-leave dead servers, remove stale peers and promote stable non-voters.
- Health: poll the Raft statistics of all servers.
- Garbage collection: remove client nodes that have been down for a long time.
- Replication: copy ACL policies and global tokens from the authoritative region.

Raft configuration changes are made one at a time (see `peer_changes`). All leader state is dropped
when leadership is lost; the next leader rebuilds it from gossip, Raft, the state store and the
other servers. Effect numbers are never reused, so results from an earlier term are ignored.

Source: Nomad v1.0.4, nomad/leader.go, nomad/heartbeat.go.
"""

import random
from collections.abc import Callable, Iterable
from typing import assert_never

from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.nodes import NodeEvent
from swimnomad.nomad.api.operators import AutopilotConfig, RegionHealth
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties import messages as duty
from swimnomad.nomad.duties.autopilot import HealthTable, clean_up
from swimnomad.nomad.duties.copied import NOWHERE, CopySource
from swimnomad.nomad.duties.garbage import (
    COLLECTION_INTERVAL,
    NODE_THRESHOLD,
    TOKEN_THRESHOLD,
    expired_nodes,
    expired_tokens,
)
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.duties.reconcile import Step, next_step
from swimnomad.nomad.duties.region_servers import RegionServers
from swimnomad.nomad.duties.replication import Replication
from swimnomad.nomad.duties.view import Moment, ServerView
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import is_owner
from swimnomad.nomad.state.commands import (
    Command,
    SetAutopilot,
    SetClusterId,
    SetKeyring,
    SetNodeStatus,
)
from swimnomad.nomad.state.records import DOWN, ClusterId, KeyringRecord
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL, TICK_INTERVAL
from swimnomad.protocol.gossip_keys import fingerprint
from swimnomad.protocol.serf.events import Status

HEALTH_INTERVAL = 2.0
FIRST_HEALTH_DELAY = 3.0
"""Seconds after an election until Nomad 1.11.3 reports any health, if a server does not respond."""
EXPIRIES_MAX = 64
"""Maximum number of nodes being marked down at once. Others wait for the next tick."""

LEADERS_TIMERS = {
    duty.DutyTimer.SWEEP: SWEEP_INTERVAL,
    duty.DutyTimer.AUTOPILOT: AUTOPILOT_INTERVAL,
    duty.DutyTimer.HEALTH: HEALTH_INTERVAL,
    duty.DutyTimer.HEARTBEATS: TICK_INTERVAL,
    duty.DutyTimer.GARBAGE: COLLECTION_INTERVAL,
}


class DutyNode:
    """Sans-I/O state machine for one server's background duties.

    Args:
        expect: The server's `bootstrap_expect` setting.
        view: Read access to gossip, Raft and the state store.
        heartbeats: The heartbeat deadlines, shared with the request handlers.
        rng: Used to generate the cluster ID.
        wall_time: Returns the Unix time, for the timestamps in commands.
        autopilot: The autopilot settings that a region's first leader stores.
        source: The region to replicate policies and global tokens from.
        node_threshold: Seconds that a client node must be down before it is garbage collected.
        removes_unknown: The server's `remove_unknown_peers` setting.

    Attributes:
        servers: Manages the other servers of the region.
    """

    def __init__(
        self,
        expect: int,
        view: ServerView,
        heartbeats: HeartbeatDeadlines,
        rng: random.Random,
        wall_time: Callable[[], float],
        autopilot: AutopilotConfig | None = None,
        source: CopySource = NOWHERE,
        node_threshold: float = NODE_THRESHOLD,
        *,
        removes_unknown: bool = False,
    ) -> None:
        self._view = view
        self._heartbeats = heartbeats
        self._rng = rng
        self._wall_time = wall_time
        self._node_threshold = node_threshold
        self._removes_unknown = removes_unknown
        self._initial_autopilot = autopilot or AutopilotConfig()
        self._number = 0
        self.servers = RegionServers(expect, view, self._next_number)
        self._health = HealthTable()
        self._health_delay = 0.0
        """The seconds for which a new leader still reports no health."""
        self._leads = False
        self._asking_stats: int | None = None
        self._confirming: tuple[int, tuple[str, ...]] | None = None
        self._expiring: dict[int, str] = {}
        self._replication = Replication(source, view, rng, self._next_number)
        self._effects: list[duty.DutyEffect] = []

    @property
    def leads(self) -> bool:
        """Whether this server is running the leader's duties."""
        return self._leads

    def has_peers_to_change(self) -> bool:
        """Return whether a sweep or Autopilot would add or remove a peer of this leader."""
        view = Moment(self._view)
        cleanup = clean_up(self._view, self._config, removes_unknown=self._removes_unknown)
        return bool(cleanup.force_leave or cleanup.remove) or any(
            isinstance(next_step(server, view), Step) for server in view.servers.values()
        )

    def has_peer_to_promote(self) -> bool:
        """Return whether Autopilot would give a vote to a peer of this leader later."""
        view = Moment(self._view)
        non_voters = [peer for peer in view.peers if not peer.is_voter]
        return any(_awaits_promotion(server, non_voters) for server in view.servers.values())

    def health(self) -> RegionHealth:
        """Return the health of the region's servers.

        It is empty on a follower, and for `FIRST_HEALTH_DELAY` on a leader that misses a server.
        """
        return self._health.region() if self._health_delay <= 0 else RegionHealth()

    def handle(self, incoming: duty.DutyInput, now: float) -> list[duty.DutyEffect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order."""
        self.servers.renew()
        match incoming:
            case duty.Started():
                self.servers.start(now)
            case duty.MemberChanged():
                self.servers.on_member(incoming, now)
            case duty.LeadBegan():
                self._on_lead(now)
            case duty.LeadEnded():
                self._on_lead_ended()
            case duty.LeaderMissed():
                self.servers.on_leader_missed(now)
            case TimerFired(timer):
                self._on_timer(timer, now)
            case duty.IdentityReported():
                self.servers.on_identity(incoming, now)
            case duty.RegionIsForeign():
                self.servers.on_foreign_region()
            case duty.SenderRefused(sender):
                self.servers.on_refused(sender, now)
            case duty.PeersReported():
                self.servers.on_peers(incoming, now)
            case duty.StatsReported():
                self._on_stats(incoming, now)
            case duty.Finished():
                self._on_finished(incoming, now)
            case duty.RegionAnswered():
                self._effects += self._replication.on_answer(incoming, now)
            case _:
                assert_never(incoming)
        effects, self._effects = self._effects + self.servers.take_effects(), []
        return effects

    # --- leading ------------------------------------------------------------------------------

    def _on_lead(self, now: float) -> None:
        self._on_lead_ended()  # In case the end of an earlier term was not reported.
        self._leads, self._health_delay = True, FIRST_HEALTH_DELAY
        state = self._view.state
        ready = (node.id for node in state.nodes() if node.status != DOWN)
        self._heartbeats.arm(ready, now)
        if state.autopilot is None:
            self._propose(SetAutopilot(self._initial_autopilot, initial=True))
        if state.cluster is None:
            time = int(self._wall_time() * NANOSECONDS)
            self._propose(SetClusterId(ClusterId(uuid_of(self._rng), time)))
        self._note_keys()
        for timer, interval in LEADERS_TIMERS.items():
            self._effects.append(SetTimer(timer, now + interval))
        self.servers.lead(now)
        self._ask_stats()
        self._effects += self._replication.begin(now)

    def _note_keys(self) -> None:
        """Record the fingerprints of the gossip keys in the state store if they have changed."""
        keys = tuple(map(fingerprint, self._view.gossip_keys))
        known = self._view.state.keyring
        if keys and (known is None or known.fingerprints != keys):
            time = int(self._wall_time() * NANOSECONDS)
            self._propose(SetKeyring(KeyringRecord(keys[0], keys, time)))

    def _on_lead_ended(self) -> None:
        if not self._leads:
            return
        self._leads = False
        self._heartbeats.disarm()
        self._health.clear()
        self.servers.end_lead()
        self._asking_stats = self._confirming = None
        self._expiring.clear()
        self._effects += [CancelTimer(timer) for timer in LEADERS_TIMERS]
        self._effects += self._replication.end()

    def _on_timer(self, timer: duty.DutyTimer, now: float) -> None:
        if (
            timer is duty.DutyTimer.ASK_AGAIN
            or timer is duty.DutyTimer.ADMISSION
            or timer is duty.DutyTimer.ORIGINAL
            or timer is duty.DutyTimer.DEFERRED
        ):
            self.servers.on_timer(timer, now)
            return
        if not self._leads:
            return
        if timer is duty.DutyTimer.COPY_POLICIES or timer is duty.DutyTimer.COPY_TOKENS:
            self._effects += self._replication.on_timer(timer, now)
            return
        self._effects.append(SetTimer(timer, now + LEADERS_TIMERS[timer]))
        match timer:
            case duty.DutyTimer.SWEEP:
                self.servers.sweep(now)
            case duty.DutyTimer.AUTOPILOT:
                self._autopilot(now)
            case duty.DutyTimer.HEALTH:
                self._ask_stats()
            case duty.DutyTimer.HEARTBEATS:
                self._health_delay -= TICK_INTERVAL
                self._look_at_deadlines(now)
            case duty.DutyTimer.GARBAGE:
                self._forget_nodes()
                self._delete_expired_tokens()
            case _:
                assert_never(timer)

    def _next_number(self) -> int:
        self._number += 1
        return self._number

    def _propose(self, command: Command) -> int:
        number = self._next_number()
        self._effects.append(duty.Propose(number, command))
        return number

    def _on_finished(self, report: duty.Finished, now: float) -> None:
        number, error = report.number, report.error
        if self.servers.on_finished(number, error, now):
            return
        if self._confirming is not None and number == self._confirming[0]:
            self._on_confirmed(error, now)
        elif (key := self._expiring.pop(number, None)) is not None and error:
            self._effects.append(duty.Log("error", f"failed to mark node as down: {error}"))
            self._heartbeats.try_again(key, now)
        else:
            self._effects += self._replication.on_finished(report, now)

    # --- autopilot ----------------------------------------------------------------------------

    @property
    def _config(self) -> AutopilotConfig:
        return self._view.state.autopilot or self._initial_autopilot

    def _autopilot(self, now: float) -> None:
        found = clean_up(self._view, self._config, removes_unknown=self._removes_unknown)
        if found.refused:
            text = (
                f"Failed to remove dead servers: too few voters would be left: kept={found.refused}"
            )
            self._effects.append(duty.Log("debug", text))
        for name in found.force_leave:
            text = f"Attempting removal of failed server node: name={name}"
            self._effects += [duty.Log("info", text), duty.ForceLeave(name)]
        promotable = self._health.promotable(self._view, self._config, now)
        self.servers.tidy(found.remove, promotable, now)

    def _ask_stats(self) -> None:
        if self._asking_stats is None:
            self._asking_stats = self._next_number()
            self._effects.append(duty.AskStats(self._asking_stats, self.servers.heard()))

    def _on_stats(self, report: duty.StatsReported, now: float) -> None:
        if report.number == self._asking_stats:
            self._asking_stats = None
            if None not in report.answers.values():
                self._health_delay = 0.0
            self._health.update(self._view, self._config, report.answers, now, report.wall_time)

    # --- heartbeats ---------------------------------------------------------------------------

    def _look_at_deadlines(self, now: float) -> None:
        overdue = self._heartbeats.overdue(now)
        if not overdue or self._confirming is not None:
            return
        # A leader that was partitioned or paused may have been replaced, in which case the nodes
        # have been sending their heartbeats to the new leader.
        number = self._next_number()
        capacity = EXPIRIES_MAX - len(self._expiring)
        if capacity > 0:
            self._confirming = (number, overdue[:capacity])
            self._effects.append(duty.ConfirmLead(number))

    def _on_confirmed(self, error: str, now: float) -> None:
        assert self._confirming is not None
        _, keys = self._confirming
        self._confirming = None
        if error:
            text = f"failed to confirm leadership before marking nodes as down: {error}"
            self._effects.append(duty.Log("warn", text))
            return
        time = int(self._wall_time())
        for key in self._heartbeats.expire(keys, now):
            node = self._view.state.node(key)
            if node is None or node.status == DOWN:
                continue
            event = NodeEvent("Node heartbeat missed", time * NANOSECONDS)
            self._effects.append(duty.Log("warn", f"node TTL expired: node_id={node.id}"))
            number = self._propose(SetNodeStatus(node.id, DOWN, time, event))
            self._expiring[number] = key

    def _forget_nodes(self) -> None:
        down_since = self._wall_time() - self._node_threshold
        for command in expired_nodes(self._view.state, down_since):
            text = f"garbage collecting down nodes: count={len(command.node_ids)}"
            self._effects.append(duty.Log("info", text))
            self._propose(command)

    def _delete_expired_tokens(self) -> None:
        for command in expired_tokens(self._view.state, self._wall_time() - TOKEN_THRESHOLD):
            text = f"deleting expired ACL tokens: count={len(command.accessor_ids)}"
            self._effects.append(duty.Log("info", text))
            self._propose(command)


def _awaits_promotion(server: Server, non_voters: Iterable[RaftPeer]) -> bool:
    may_vote = server.status is Status.ALIVE and not server.is_nonvoter
    return may_vote and any(is_owner(server, peer) for peer in non_voters)
