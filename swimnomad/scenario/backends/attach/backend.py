"""Runs scenarios on a cluster that the user has started, and leaves it as it was."""

import logging
import time  # noqa: TID251 - real agents run in real time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.baseline import Comparison, compare_with_baseline, record_baseline
from swimnomad.clusters.cluster import RunningCluster, bind
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.ledger import Baseline, Ledger
from swimnomad.clusters.waiting import WaitNotice
from swimnomad.errors import ClusterRefusal, SwimnomadError, error_text
from swimnomad.live.runtime.nurseries import (
    cancelled_by_interrupt,
    run_interruptible,
    run_shielded,
)
from swimnomad.protocol.cluster_events import (
    FaultEnded,
    IsolationChanged,
    RunEvent,
    StepDone,
    fan_out,
)
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.kept_files import keep_files
from swimnomad.scenario.backends.attach.added import AddedMembers
from swimnomad.scenario.backends.attach.other_runs import OtherRuns
from swimnomad.scenario.facts.events import CheckResult, OnProgress
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.summary import with_notes
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.links import HealStep

logger = logging.getLogger(__name__)


@contextmanager
def attached_agents(
    running: RunningCluster, keep_in: Path | None, *, logs_waits: bool
) -> Iterator[MakeBackend]:
    """Yield the function that creates a backend, and then save the nodes' logs in `keep_in`."""
    yield partial(AttachedBackend, running, logs_waits=logs_waits)
    if keep_in is not None:
        with TemporaryDirectory(prefix="swimnomad-") as temporary:
            try:
                run_interruptible(partial(running.place.save_logs, Path(temporary), is_whole=False))
            except OSError as error:  # The run's result is still valid.
                logger.warning("cannot save all agent logs in %s: %s", keep_in, error_text(error))
            keep_files({path.name: path for path in Path(temporary).iterdir()}, keep_in)


def with_comparison(result: Result, comparison: Comparison) -> Result:
    """Return the result with a note if the cluster is as it was, or else with a failed check."""
    if comparison.is_same:
        return with_notes(result, f"Found {comparison.text}.")
    check = CheckResult("restored", False, "the cluster is as it was before", comparison.text)
    headline = f"The cluster was not left as it was. {result.headline}"
    summary = (headline, *result.summary[1:])
    return replace(result.with_checks(check), headline=headline, summary=summary)


class AttachedFleet(Fleet):
    """A running cluster that is checked before a run, and restored afterwards."""

    backend = ATTACHED
    faults: Faults

    def __init__(self, running: RunningCluster) -> None:
        self.roster, self.faults = running.roster, running.faults
        self._running = running
        self._is_up = False
        self._baseline: Baseline | None = None
        """The baseline that this run has stored in the ledger."""

    async def up(self, cluster: ScenarioCluster) -> None:
        """Check that the cluster is healthy. Nodes are not joined, since they may be kept apart."""
        if (previous := self._running.comparison) and not previous.is_same:
            raise ClusterRefusal(previous.text)
        self._running.comparison = None
        is_watching = self._running.is_watching
        if not is_watching:
            self.faults.check_none_active()
        await self.faults.place.check_real_time()
        if clients := list(cluster.client_places):
            logger.warning("note: the clients %s take part too", abbreviated(clients, 50))
            # The first request to a container starts its helper, which would delay a step.
            await self.faults.place.shim_faults(clients)
        for node in self._running.roster.members.values():
            self._running.place.follow_log(node, time.time())
        if not is_watching:
            await self._running.survey.wait_converged()
            await self.keep_baseline()
        self.faults.announce_sidecars([*self.roster.members, *clients])
        self.faults.start_run(clients)
        self._is_up = True

    @property
    def _has_baseline(self) -> bool:
        """Whether the ledger still has this run's baseline, which a later run would replace."""
        return self._baseline is not None and self._baseline == self.faults.ledger.read().baseline

    async def keep_baseline(self) -> None:
        """Store the cluster's state in the ledger, unless this run's earlier state is there."""
        if not self._has_baseline:
            await record_baseline(self.faults.place)
            self._baseline = self.faults.ledger.read().baseline

    async def down(self) -> None:
        """Undo all faults and compare the cluster with its earlier state, even if cancelled."""
        if not self._is_up:
            return
        self._is_up = False
        self.faults.end_run()
        if self._running.is_watching and self._has_baseline:
            # Our faults have ended, but may have left damage. Another run checks that by itself.
            with suppress(SwimnomadError):
                await run_shielded(self._running.take_control)
        if self._running.is_watching:
            return
        if self._running.keeps_faults:
            await run_shielded(self.faults.remove_written)
            if kept := ", ".join(self.faults.describe()):
                logger.warning("kept the faults (%s); to undo them, %s", kept, self.faults.remedy)
            return
        await run_shielded(self._restore)

    async def _restore(self) -> None:
        """Undo and compare. An error becomes the outcome, since a pending Ctrl-C would hide it."""
        running, active = self._running, self.faults.describe()
        try:
            await self.faults.restore()
            for fault in active:
                logger.warning("Undone: %s", fault)
            text = f"all faults are undone; to see if the cluster recovers, {self.faults.remedy}"
            running.comparison = Comparison(False, text)  # Ctrl-C may end the wait.
            with trio.CancelScope() as scope, cancelled_by_interrupt(scope):
                running.comparison = await compare_with_baseline(self.faults.place)
        except SwimnomadError as error:
            running.comparison = Comparison(False, str(error))

    async def save_logs(self, directory: Path) -> None:
        await self.faults.place.save_logs(directory, is_whole=False)

    async def add(self, name: str, settings: NodeSettings) -> None:
        self.faults.growth.add(name)

    async def move(self, name: str) -> None:
        self.faults.growth.move(name)

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        assert not wipe, "the loader must reject this"
        self._running.roster.nodes[name].joins = settings.joins
        await self.faults.start_process(name)


class AttachedBackend(AgentsBackend):
    """Implements `Backend` on a running cluster, and keeps its steps and writes in the ledger."""

    fleet: AttachedFleet

    def __init__(
        self,
        running: RunningCluster,
        stream: EventStream,
        client: httpx.AsyncClient,
        nursery: trio.Nursery,
        *,
        logs_waits: bool,
    ) -> None:
        self._running, self._faults, self._notice = running, running.faults, WaitNotice()
        if logs_waits:
            stream.on_progress = partial(self._on_progress, stream.on_progress)
        self.ledger = running.faults.ledger
        stream.sink = fan_out([self._note_own_event, stream.sink])
        bind(running.place, client, nursery)
        super().__init__(stream, AttachedFleet(running), nursery)
        self.other_runs = OtherRuns(running.faults.place, stream, self.watch, nursery)

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        await super().open(cluster, network)
        self.do_at(self.now, AddedMembers(self._faults.place, self.stream, self.watch).follow)

    async def _start_watch(self, cluster: ScenarioCluster) -> None:
        is_shared = self._running.is_watching
        if is_shared:
            self.other_runs.note_stopped()
        await self.watch.start(self.fleet.roster, cluster, is_shared=is_shared)

    async def take_control(self) -> None:
        """Prepare a watched cluster for a step of this run; see `RunningCluster.take_control`."""
        if self._running.is_watching:
            await self._running.take_control()
            await self.other_runs.update()
            await self.fleet.keep_baseline()

    def _note_own_event(self, event: RunEvent) -> None:
        if not self._running.is_watching:
            _note_in_ledger(self.ledger, event)

    def outside(self) -> OutsideReport | None:
        return self._faults.place.outside()

    def _on_progress(self, show: OnProgress, status: str) -> None:
        show(status)
        self._notice.update(status)

    def inspect_nodes(self) -> None:
        super().inspect_nodes()
        self._notice.log_if_due()

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a node. It is observed before its sidecars restart, which can take seconds."""
        await super().restart(
            name, settings, same_data=same_data, new_address=new_address, join=join
        )
        await self._faults.finish_start(name)


def _note_in_ledger(ledger: Ledger, event: RunEvent) -> None:
    """Keep the description of each fault that lasts until it is healed."""
    if isinstance(event, StepDone) and STEPS.get(event.word, StepKind).is_ended_by(HealStep):
        with ledger.edit() as faults:
            faults.steps[event.step] = event
    elif isinstance(event, FaultEnded):
        with ledger.edit() as faults:
            faults.steps.pop(event.step, None)
    elif isinstance(event, IsolationChanged) and set(event.nodes) != set(ledger.read().isolated):
        with ledger.edit() as faults:
            faults.isolated = list(event.nodes)
