"""What a result says about the servers."""

from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.features.servers import summary
from swimnomad.features.servers.figures import ServerFigures
from swimnomad.features.servers.outage_watch import OutageWatch
from swimnomad.features.servers.outages import server_figures
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Ending, Reporter
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses
from swimnomad.scenario.spec.capabilities import runs_raft
from swimnomad.scenario.steps.base.step_context import StepContext


class ServerReporter(Reporter):
    """Describes leaders and write outages, with their causes."""

    _leaderless: summary.Causes = frozendict()
    _is_abandoned = False

    async def ask(self, run: StepContext, ending: Ending) -> None:
        self._leaderless = await OutageWatch(run).leaderless_causes()
        self._is_abandoned = ending == "abandoned"

    def figures(self, result: Result) -> ServerFigures:
        if not runs_raft(self._scenario.cluster, result.backend):
            return ServerFigures()
        figures = server_figures(self._facts, self._now, result.cluster_seconds)
        if any(cause.lost_quorum for cause in self._leaderless.values()):
            figures = replace(figures, lost_quorum=True)
        # An abandoned run has had no time to recover.
        return replace(figures, recovered=None) if self._is_abandoned else figures

    def clauses(self, run: ObservedRun) -> Clauses:
        for write in (summary.writes, summary.leaders, summary.causes):
            yield from write(run, self._leaderless)

    def notes(self, run: ObservedRun) -> Iterator[str]:
        return summary.notes(run)
