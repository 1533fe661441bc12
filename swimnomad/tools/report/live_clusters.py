"""Records a running cluster, including the faults that other commands inject."""

import time  # noqa: TID251 - real agents run in real time
from collections.abc import Callable, Mapping
from contextlib import suppress

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.clusters.cluster import RunningCluster
from swimnomad.clusters.ledger import Ledger
from swimnomad.errors import OperationError
from swimnomad.live.cluster.state import Condition
from swimnomad.protocol.cluster_events import (
    FaultEnded,
    IsolationChanged,
    Life,
    RunObserver,
    StepDone,
)
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.backends.attach.describe import cluster_of
from swimnomad.scenario.facts.nodes import ClusterDeclared, NodeAdded
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.tools.report.recorder import Recorder, describe_recording

INTERVAL = 0.25
"""Seconds between two reads of the ledger, and of the state of the nodes' processes."""
_LIVES: Mapping[Condition, Life] = {"running": "running", "paused": "paused", "stopped": "killed"}
_ENDED: tuple[Life, ...] = ("killed", "left")


async def follow_faults(
    ledger: Ledger, observer: RunObserver, now: Callable[[], float], suffix: str = ""
) -> None:
    """Report the start and end of each fault in a ledger, with `suffix` after each node's name."""
    known: dict[str, StepDone] = {}
    while True:
        await trio.sleep(INTERVAL)
        faults = ledger.read()
        observer(IsolationChanged(now(), [f"{node}{suffix}" for node in faults.isolated]))
        for name in known.keys() - faults.steps.keys():
            observer(FaultEnded(now(), name))
        for name, step in faults.steps.items():
            if step != known.get(name):
                nodes = [f"{node}{suffix}" for node in step.nodes]
                observer(replace(step, time=now(), nodes=nodes, until=None))
        known = faults.steps


async def record_attached(running: RunningCluster, recorder: Recorder) -> None:
    """Record the members of a cluster until cancelled, and then complete the record."""
    stream, members = EventStream(sink=recorder), running.roster.members
    async with running.bound() as nursery:
        cluster = await cluster_of(running.roster, [])
        recorder.start(describe_recording(running.place.title, len(members)))
        watch = AgentsWatch(stream, nursery)
        try:
            stream.emit(ClusterDeclared(0.0, cluster.node_regions, cluster.node_places))
            for name, node in members.items():
                stream.set_life(0.0, name, _LIVES[node.condition])
            for node in members.values():
                running.place.follow_log(node, time.time())
            await watch.start(running.roster, cluster)
            if not running.is_read_only:
                ledger = running.faults.ledger
                nursery.start_soon(follow_faults, ledger, recorder, lambda: watch.now)
            await _follow_processes(running, stream, watch)
        finally:
            recorder.stop(watch.now)


async def _follow_processes(
    running: RunningCluster, stream: EventStream, watch: AgentsWatch
) -> None:
    """Note the nodes that other commands stop, pause, start or add."""
    facts = stream.facts
    followed = set(facts.nodes.running)

    def set_life(name: str, life: Life) -> None:
        stream.set_life(watch.now, name, life)
        if life != "running":
            watch.stopped(name)
        if life in _ENDED:
            followed.discard(name)

    while True:
        await running.place.refresh()
        for name, node in running.roster.members.items():
            if (ended := node.exit) is not None:  # Its next process may be running already.
                node.exit, has_left = None, ended.is_planned and node.leaves_on_sigterm
                word = "leave" if has_left else "kill"
                stream.emit(StepDone(watch.now, name, word, ended.text, [name], None))
                if name in facts.nodes.lives:
                    set_life(name, "left" if has_left else "killed")
            before, life = facts.nodes.lives.get(name, "killed"), _LIVES[node.condition]
            if before in _ENDED and life != "killed":
                region = facts.nodes.regions.get(name, node.region)
                stream.emit(NodeAdded(watch.now, name, region, node.is_server, is_up=True))
                running.place.follow_log(node, time.time())
            if life != before and not (before in _ENDED and life in _ENDED):
                set_life(name, life)
            if life == "running" and name not in followed:
                with suppress(OperationError):  # It may still be starting.
                    await watch.follow(name)
                    followed.add(name)
        await trio.sleep(INTERVAL)
