"""Runs scenarios with a network namespace, link and process for each node.

The run executes in a child process that is the init process of a sandbox, so everything disappears
when it exits (see `live.hosts.isolation`). The parent sends the scenario and waits for the result.
"""

from __future__ import annotations

import logging
import pickle
import subprocess
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import cast

import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.hosts import isolation
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.network import TOOLS
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.nomad.gossip.gossip_view import checksum_of
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import SEEN_BY_STATUS, AgentsBackend, run_on_fleet
from swimnomad.scenario.backends.agents.events import SEEN_BY_EVENT
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.kept_files import run_folder
from swimnomad.scenario.backends.agents.log_events import read_line
from swimnomad.scenario.backends.hosts.fleet import HostsFleet
from swimnomad.scenario.backends.hosts.requirements import check_requirements
from swimnomad.scenario.runtime.facts import Facts, Seen
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.observer import (
    OnProgress,
    RunEvent,
    RunObserver,
    ViewChanged,
    ignore,
)
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.steps.loops import all_steps
from swimnomad.scenario.steps.machines import StarveStep

log = logging.getLogger(__name__)
MODULE = "swimnomad.scenario.backends.hosts.backend"


def run_hosts(scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None) -> Result:
    """Run a scenario in network namespaces, which are cleaned up however this process exits.

    Args:
        scenario: What to run.
        facts: Receives what the nodes observe.
        seed: Random seed for the choices that steps make.
        keep_in: Directory for swimnomad agents' logs and journals, or None to discard them.

    Raises:
        UsageError: If this is not Linux, or a program or permission is missing.
        OperationError: If the cluster could not be started.
    """
    isolation.check_possible((*TOOLS, "serf") if scenario.cluster.real_serf else TOOLS)
    check_requirements(scenario)
    for pid in isolation.remove_leftovers():
        log.warning("killed process %d and its hosts, left over from an earlier run", pid)
    cluster = scenario.cluster
    ours = [name for name in cluster.node_regions if name not in cluster.real_serf]
    observer, facts.observer = facts.observer, ignore  # Callbacks stay in this process.
    on_progress, facts.on_progress = facts.on_progress, ignore
    limits = any(
        isinstance(one.args, StarveStep) and one.args.cpu for one in all_steps(scenario.steps)
    )
    with (
        run_folder(ours, keep_in) as folder,
        group_folder() if limits else nullcontext() as groups,
    ):
        task = scenario, facts, seed, folder, keep_in is not None, observer is not ignore, groups
        outcome = _run_inside(task, on_progress, observer)
    if isinstance(outcome, SwimnomadError):
        raise outcome
    return outcome


Task = tuple[Scenario, Facts, int, Path, bool, bool, Path | None]
"""Input of the child process: scenario, facts, seed, working directory, whether to keep journals,
whether to send events, and the cgroup directory if a step needs one.

The parent creates the directories, so that it can clean them up even if the child is killed.
"""


def _run_inside(
    task: Task, on_progress: OnProgress, observer: RunObserver
) -> Result | SwimnomadError:
    """Run a scenario in a sandboxed child process, and wait for that process to exit."""
    # A new session keeps Ctrl-C from the child, which exits when this process does.
    process = subprocess.Popen(
        isolation.isolated(MODULE),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        pickle.dump(task, process.stdin)
        process.stdin.flush()
        while isinstance(answer := pickle.load(process.stdout), str | RunEvent):
            if isinstance(answer, RunEvent):
                observer(answer)
            else:
                on_progress(answer)
    except (EOFError, pickle.UnpicklingError):
        answer = OperationError("the hosts backend exited unexpectedly", may_have_happened=False)
    finally:
        process.stdin.close()
        process.stdout.close()
        process.wait()
    assert isinstance(answer, Result | SwimnomadError)
    return answer


class HostsBackend(AgentsBackend):
    """A backend for mixed clusters, which controls real Serf agents through the `serf` command."""

    def __init__(self, facts: Facts, fleet: Fleet, api: AgentApi, nursery: trio.Nursery) -> None:
        super().__init__(facts, fleet, api, nursery)
        assert isinstance(fleet, HostsFleet)
        self._hosts = fleet
        self._real = fleet.real
        self._limited: dict[str, None] = {}
        """Nodes that have a CPU limit."""

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        addresses = [str(self._fleet.place(other).serf) for other in to]
        for name in names:
            if agent := self._real.get(name):
                await agent.ask("join", *addresses)
            else:
                await super().join((name,), to)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        if agent := self._real.get(by):
            flags = ["-prune"] if prune else []
            await agent.ask("force-leave", *flags, self._fleet.member_name(name))
        else:
            await super().force_leave(by, name, prune=prune)

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        if agent := self._real.get(name):
            await agent.ask("event", "-coalesce=false", event, payload.decode())
        else:
            await super().send_event(name, event, payload)

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        if agent := self._real.get(name):
            flags = ["-format=json", f"-relay-factor={relay}"]
            answer = msgspec.json.decode(await agent.ask("query", *flags, query, payload.decode()))
            for member in answer["Acks"] or ():
                if subject := self._members.get(member):
                    self._facts.saw_reply(self.now, subject, query)
        else:
            await super().query(name, query, payload, relay)

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        if agent := self._real.get(name):
            operation = action.value.removesuffix("-key")
            await agent.ask("keys", f"-{operation}={encode_key(key)}")
        else:
            await super().change_keys(name, action, key)

    async def limit_cpu(self, name: str, share: float) -> None:
        """Limit an agent's CPU time with a dedicated cgroup."""
        await self.feed(name)
        self._limited[name] = None
        await self._hosts.limit_cpu(name, share)

    async def feed(self, name: str) -> None:
        """End an agent's starvation and remove its CPU limit."""
        await super().feed(name)
        if name in self._limited:
            del self._limited[name]
            await self._hosts.limit_cpu(name, None)

    async def checksum(self, name: str) -> str:
        if agent := self._real.get(name):
            return checksum_of((await agent.statuses()).items())
        return await super().checksum(name)

    async def _watch(self, name: str) -> None:
        """Subscribe to an agent's events, then record its current member list."""
        if (agent := self._real.get(name)) is None:
            await super()._watch(name)
            return
        self._nursery.start_soon(self._follow_real, name)
        statuses, now = await agent.statuses(), self.now
        for member, status in statuses.items():
            self._saw_by_real(now, name, member, SEEN_BY_STATUS.get(status))

    async def _follow_real(self, name: str) -> None:
        """Read a Serf agent's log until it exits, timestamping each event on arrival."""
        async for line in self._real[name].log_lines():
            event = read_line(line, name)
            if event and event.event == "user-event":
                self._facts.saw_user_event(self.now, name, event.name)
            elif event and event.event.startswith("member-"):
                seen = cast("Seen", SEEN_BY_EVENT[event.event])
                self._saw_by_real(self.now, name, event.node, seen)

    def _saw_by_real(self, now: float, name: str, member: str, seen: Seen | None) -> None:
        """Record a Serf agent's view of a member. Its member list and log may report it twice."""
        subject = self._members.get(member)
        before = self._facts.views.get(name, {}).get(subject or "", "none")
        self._saw(now, name, member, seen)
        if seen and seen != before and subject and subject != name:
            self._facts.observer(ViewChanged(now, name, subject, seen))


def main() -> None:
    """Run the pickled task from stdin, and write the replies to stdout (in the child process)."""
    task: Task = pickle.load(sys.stdin.buffer)
    scenario, facts, seed, folder, has_journals, is_watched, groups = task
    facts.observer = _answer if is_watched else ignore
    facts.on_progress = _answer
    isolation.end_with_the_command()

    def make_fleet(api: AgentApi) -> HostsFleet:
        return HostsFleet(api, folder, has_journals=has_journals, groups=groups)

    try:
        _answer(run_on_fleet(scenario, facts, seed, make_fleet, HostsBackend))
    except SwimnomadError as error:
        _answer(error)


def _answer(value: str | RunEvent | Result | SwimnomadError) -> None:
    """Send a status line, an event or the final outcome to the parent process."""
    sys.stdout.buffer.write(pickle.dumps(value))
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    # Import under the real module name: the parent cannot unpickle objects from `__main__`.
    from swimnomad.scenario.backends.hosts.backend import main as run_inside

    run_inside()
