"""The calls of a script that work differently on simulated nodes."""

from swimnomad.base.names import address_at
from swimnomad.errors import UsageError
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.events import AppMessagesCaptured
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.driver import MemberView
from swimnomad.scripting.playback import Playback
from swimnomad.tools.report.record import RecordLine


class SimPlayback(Playback):
    """A playback in virtual time."""

    run: Run[SimBackend]

    def __init__(self, scenario: Scenario, seed: int, options: RunOptions) -> None:
        super().__init__(scenario, options)
        self._messages: list[AppMessagesCaptured] = []
        self.run = simulated_run(self.scenario, seed, self.options)

    def report_lines(self) -> list[RecordLine]:
        """Return the record's lines, and those for the application's messages."""
        watch = self.run.backend.watch
        unpublished = watch.messages.pending() if watch else []
        return [*self.lines(), *self._line_maker.preview([*self._messages, *unpublished])]

    def _observe(self, event: RunEvent) -> None:
        if isinstance(event, AppMessagesCaptured):
            self._messages.append(event)
        else:
            super()._observe(event)


def member_list(run: Run[SimBackend], node: str) -> list[MemberView]:
    """Return a simulated node's member list."""
    lives, cluster = run.facts.nodes.lives, run.backend.cluster
    if node in cluster.app_lists:
        statuses = {**cluster.app_lists[node], node: "alive"}
        return [
            MemberView(
                name=name,
                address=cluster.host(name).address.host,
                status="alive" if statuses[name] == "suspect" else statuses[name],
                suspected=statuses[name] == "suspect",
                tags={},
            )
            for name in lives
            if name in statuses
        ]
    core = cluster.core(node)
    if core is None or lives[node] not in ("running", "paused"):
        raise UsageError(f"{node} has no member list, because it is not running")
    names = {cluster.specs[name].member_name: name for name in lives}
    listed = core.serf.members
    views = []
    for name in {**names, **listed}:
        if member := listed.get(name):
            entry = core.serf.swim.table.get(name)
            views.append(
                MemberView(
                    name=names.get(name, name),
                    address=str(address_at(member.ip, member.port)),
                    status=member.status.text,
                    suspected=entry is not None and entry.suspicion is not None,
                    tags=dict(member.tags),
                )
            )
    return views
