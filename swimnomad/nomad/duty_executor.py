"""Driver for the server duties: bootstrapping and the leader's periodic tasks.

It feeds gossip and Raft events to the state machine in `nomad.duties` and executes its effects.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import StatusPeers, StatusRaftStats, SwimnomadIdentity
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties import messages as duty
from swimnomad.nomad.duties.node import DutyNode
from swimnomad.nomad.duties.view import INTRODUCING
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.raft_api import LeadershipReady
from swimnomad.nomad.routing.replicated import READ_TIME, WRITE_TIME
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.state.commands import encode_command
from swimnomad.protocol.raft.events import (
    ElectionAborted,
    ElectionStarted,
    LostLeadership,
    RequestRefused,
)
from swimnomad.protocol.raft.inputs import Introduce, StandAside, TakePart
from swimnomad.protocol.serf.events import MemberEvent


class ServerSurroundings(Protocol):
    """The services other than Raft that the server duties depend on."""

    def wall_time(self) -> float:
        """Return the Unix time in seconds."""
        ...

    def ask(
        self, server: Address, region: str, request: Request[Any], seconds: float, then: Then
    ) -> Callable[[], None]:
        """Send an RPC and call `then` with the reply or an `OperationError` within `seconds`.

        Returns:
            A function that cancels the request, after which `then` is not called.
        """
        ...

    def force_leave(self, name: str) -> None:
        """Mark a failed member as left."""
        ...

    def gossip_as(self, region: str) -> None:
        """Advertise this server as belonging to `region`."""
        ...

    def write_log(self, level: str, text: str) -> None:
        """Write a log message."""
        ...


class ServerDuties:
    """The driver for one server's duties.

    Args:
        node: The duties state machine.
        raft: This server's Raft core.
        gossip: This server's gossip core.
        surroundings: RPC, logging and the wall clock.
    """

    def __init__(
        self,
        node: DutyNode,
        raft: ConsensusCore,
        gossip: NomadCore,
        surroundings: ServerSurroundings,
    ) -> None:
        self.node = node
        self._raft = raft
        self._gossip = gossip
        self._surroundings = surroundings
        self._has_begun = self._is_feeding = False
        self._vouched_for: set[Address] = set()
        self._inputs: deque[duty.DutyInput] = deque()
        self._asking: dict[int, Callable[[], None]] = {}
        self._carry_out: dict[type[Any], Callable[[Any], None]] = {
            SetTimer: lambda effect: raft.clock.set_timer(
                effect.timer, effect.at, partial(self.feed, TimerFired(effect.timer))
            ),
            CancelTimer: lambda effect: raft.clock.cancel_timer(effect.timer),
            duty.Log: lambda effect: surroundings.write_log(effect.level, effect.message),
            duty.IntroduceServers: lambda effect: self.introduce(),
            duty.GossipAs: lambda effect: surroundings.gossip_as(effect.region),
            duty.ForceLeave: lambda effect: surroundings.force_leave(effect.name),
            StandAside: raft.give,
            TakePart: raft.give,
            duty.BootstrapRaft: lambda effect: raft.bootstrap(
                effect.peers, effect.founders, duty.BOOTSTRAP_TIME, self._on_bootstrapped
            ),
            duty.ConfirmLead: lambda effect: raft.read(READ_TIME, self._finish(effect)),
            duty.Propose: lambda effect: raft.propose(
                encode_command(effect.command), WRITE_TIME, self._finish(effect)
            ),
            duty.ChangePeer: self._change_peer,
            duty.AskIdentity: self._ask_identity,
            duty.AskPeers: self._ask_peers,
            duty.AskStats: self._ask_stats,
            duty.AskRegion: self._ask_region,
            duty.StopAsking: self._stop_asking,
        }

    def feed(self, incoming: duty.DutyInput) -> None:
        """Pass an input to the state machine and execute its effects. Ignored before `start`.

        An effect can fail immediately and produce another input, so inputs are queued.
        """
        if not self._has_begun:
            return
        self._inputs.append(incoming)
        if self._is_feeding:
            return
        self._is_feeding = True
        try:
            while self._inputs:
                for effect in self.node.handle(self._inputs.popleft(), self._raft.clock.now):
                    self._carry_out[type(effect)](effect)
        finally:
            self._is_feeding = False

    def start(self, *known: duty.DutyInput) -> None:
        """Start the duties once gossip and Raft are running, delivering `known` first."""
        self._has_begun = True
        for incoming in (*known, duty.Started()):
            self.feed(incoming)
        if self._raft.is_ready:
            self.feed(duty.LeadBegan())

    # --- events -----------------------------------------------------------------------------------

    def on_gossip(self, event: object) -> None:
        """Handle a gossip event."""
        if isinstance(event, MemberEvent):
            self.feed(duty.MemberChanged(event))
        if isinstance(event, INTRODUCING):
            self.introduce()

    def on_raft(self, event: object) -> None:
        """Handle a Raft event."""
        if isinstance(event, LeadershipReady):
            self.feed(duty.LeadBegan())
        elif isinstance(event, LostLeadership):
            self.feed(duty.LeadEnded())
        elif isinstance(event, ElectionStarted | ElectionAborted):
            self.feed(duty.LeaderMissed())
        elif isinstance(event, RequestRefused):
            self.feed(duty.SenderRefused(event.sender))
        elif isinstance(event, INTRODUCING):
            self.introduce()

    def introduce(self) -> None:
        """Update the sets of non-peer servers that Raft accepts and rejects."""
        found = self.node.servers.introduced()
        self._raft.moved = {str(old): str(new) for old, new in found.moved.items()}
        foreign = found.strangers | self._gossip.servers.foreign
        known = found.known | self._vouched_for
        self._raft.give(Introduce(frozenset(map(str, known)), frozenset(map(str, foreign))))

    def vouch_for(self, server: Address) -> None:
        """Make Raft accept a server that gossip may not know yet."""
        if server not in self._vouched_for:
            self._vouched_for.add(server)
            self.introduce()

    # --- effects ----------------------------------------------------------------------------------

    def _finish(self, effect: duty.ConfirmLead | duty.Propose | duty.ChangePeer) -> Then:
        return lambda outcome: self.feed(duty.Finished.after(effect.number, outcome))

    def _on_bootstrapped(self, outcome: object) -> None:
        if isinstance(outcome, OperationError):
            self._surroundings.write_log("error", f"failed to bootstrap cluster: {outcome}")

    def _change_peer(self, effect: duty.ChangePeer) -> None:
        if effect.action == "add":
            self._raft.add_server(effect.peer, WRITE_TIME, self._finish(effect))
        else:
            self._raft.remove_server(effect.peer.id, WRITE_TIME, self._finish(effect))

    def _ask_identity(self, effect: duty.AskIdentity) -> None:
        def report(answer: object) -> None:
            self.feed(duty.IdentityReported(effect.number, *_answer_or_error(answer)))

        region, request = self._gossip.region, SwimnomadIdentity()
        self._surroundings.ask(effect.address, region, request, duty.IDENTITY_TIME, report)

    def _ask_peers(self, effect: duty.AskPeers) -> None:
        request = StatusPeers(region=self._gossip.region, stale=True)
        self._ask_all(
            effect.servers,
            request,
            duty.PEERS_TIME,
            lambda answers: self.feed(duty.PeersReported(effect.number, answers)),
        )

    def _ask_stats(self, effect: duty.AskStats) -> None:
        def report(answers: dict[str, Any]) -> None:
            wall_time = self._surroundings.wall_time()
            self.feed(duty.StatsReported(effect.number, answers, wall_time))

        self._ask_all(effect.servers, StatusRaftStats(), duty.STATS_TIME, report)

    def _ask_all(
        self, servers: tuple[Server, ...], request: Request[Any], seconds: float, then: Then
    ) -> None:
        """Query all servers and call `then` with the replies by name, using None for failures."""
        answers: dict[str, Any] = {}

        def note(name: str, answer: object) -> None:
            answers[name] = None if isinstance(answer, OperationError) else answer
            if len(answers) == len(servers):
                then(answers)

        if not servers:
            then(answers)
        for server in servers:
            report = partial(note, server.name)
            self._surroundings.ask(server.address, self._gossip.region, request, seconds, report)

    def _ask_region(self, effect: duty.AskRegion) -> None:
        def report(answer: object) -> None:
            del self._asking[effect.number]
            self.feed(duty.RegionAnswered(effect.number, *_answer_or_error(answer)))

        server = effect.server
        self._asking[effect.number] = self._surroundings.ask(
            server.address, server.region, effect.request, duty.REGION_TIME, report
        )

    def _stop_asking(self, effect: duty.StopAsking) -> None:
        if cancel := self._asking.pop(effect.number, None):
            cancel()


def _answer_or_error(answer: Any) -> tuple[Any, str]:  # noqa: ANN401 - a reply, or an error
    return (None, str(answer)) if isinstance(answer, OperationError) else (answer, "")
