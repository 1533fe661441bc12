"""Scenarios on hosts of this machine: a network namespace, a wire and a process each. Needs root.

The run itself goes on in a process of its own, the first one of a place that vanishes with it: see
`live.hosts.isolation`. This process sends it the scenario and waits for the result.
"""

from __future__ import annotations

import logging
import pickle
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path

import msgspec
import trio  # noqa: TID251 - the live part of this room

from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.hosts import isolation
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.network import TOOLS
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.nomad.gossip.gossip_view import checksum_of
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import SEEN_BY_STATUS, AgentsBackend, run_on_fleet
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.kept_files import run_folder
from swimnomad.scenario.backends.hosts.fleet import HostsFleet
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
_SEEN_BY_EVENT: Mapping[str, Seen] = {
    "MemberJoin": "alive",
    "MemberLeave": "left",
    "MemberFailed": "failed",
    "MemberReap": "none",
}


def run_hosts(scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None) -> Result:
    """Run a scenario on hosts; nothing of them is left, however this process ends.

    Args:
        scenario: What to run.
        facts: Where to note what nodes see.
        seed: What steps draw their choices from.
        keep_in: Folder for the logs and journals of our agents; None: they are not kept.

    Raises:
        UsageError: If the machine cannot do it: no Linux, not root, a program missing.
        OperationError: If the cluster could not be started.
    """
    isolation.check_possible((*TOOLS, "serf") if scenario.cluster.real_serf else TOOLS)
    for pid in isolation.remove_leftovers():
        log.warning("ended process %d with all its hosts: an earlier run had left it", pid)
    cluster = scenario.cluster
    ours = [name for name in cluster.node_regions if name not in cluster.real_serf]
    observer, facts.observer = facts.observer, ignore  # who watches stays here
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
"""What the first process of the place is given: the arguments, a folder, whether to keep journals,
whether somebody watches the run, and a folder for control groups if a step needs them.

The folders are made out here, so that they can be emptied however the place ends.
"""


def _run_inside(
    task: Task, on_progress: OnProgress, observer: RunObserver
) -> Result | SwimnomadError:
    """Run a scenario in a place of its own, which is gone when this returns."""
    # A session of its own: Ctrl-C is for this process, whose end the other one notices.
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
        answer = OperationError("the run on the hosts ended early", may_have_happened=False)
    finally:
        process.stdin.close()
        process.stdout.close()
        process.wait()
    assert isinstance(answer, Result | SwimnomadError)
    return answer


class HostsBackend(AgentsBackend):
    """Agents of which some may be real Serf: these are watched and controlled in their own way."""

    def __init__(self, facts: Facts, fleet: Fleet, api: AgentApi, nursery: trio.Nursery) -> None:
        super().__init__(facts, fleet, api, nursery)
        assert isinstance(fleet, HostsFleet)
        self._hosts = fleet
        self._real = fleet.real
        self._limited: dict[str, None] = {}
        """Nodes that get little processor time."""

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        """Let agents join others."""
        addresses = [str(self._fleet.place(other).serf) for other in to]
        for name in names:
            if agent := self._real.get(name):
                await agent.ask("join", *addresses)
            else:
                await super().join((name,), to)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        """Let an agent declare another left, or erase it."""
        if agent := self._real.get(by):
            flags = ["-prune"] if prune else []
            await agent.ask("force-leave", *flags, self._fleet.member_name(name))
        else:
            await super().force_leave(by, name, prune=prune)

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        """Broadcast a user event."""
        if agent := self._real.get(name):
            await agent.ask("event", "-coalesce=false", event, payload.decode())
        else:
            await super().send_event(name, event, payload)

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        """Ask all nodes a query, and wait until its time is up."""
        if agent := self._real.get(name):
            flags = ["-format=json", f"-relay-factor={relay}"]
            answer = msgspec.json.decode(await agent.ask("query", *flags, query, payload.decode()))
            for member in answer["Acks"] or ():
                if subject := self._members.get(member):
                    self._facts.saw_reply(self.now, subject, query)
        else:
            await super().query(name, query, payload, relay)

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        """Ask all nodes to change their keys."""
        if agent := self._real.get(name):
            operation = action.value.removesuffix("-key")
            await agent.ask("keys", f"-{operation}={encode_key(key)}")
        else:
            await super().change_keys(name, action, key)

    async def limit_cpu(self, name: str, share: float) -> None:
        """Put an agent into a control group of its own."""
        await self.feed(name)
        self._limited[name] = None
        await self._hosts.limit_cpu(name, share)

    async def feed(self, name: str) -> None:
        """Let it run again whenever it wants to."""
        await super().feed(name)
        if name in self._limited:
            del self._limited[name]
            await self._hosts.limit_cpu(name, None)

    async def checksum(self, name: str) -> str:
        """Digest of an agent's member list."""
        if agent := self._real.get(name):
            return checksum_of((await agent.statuses()).items())
        return await super().checksum(name)

    async def _watch(self, name: str) -> None:
        """Follow an agent's events from now on, then note what it knew before."""
        if (agent := self._real.get(name)) is None:
            await super()._watch(name)
            return
        self._nursery.start_soon(self._follow_real, name)
        statuses, now = await agent.statuses(), self.now
        for member, status in statuses.items():
            self._saw_by_real(now, name, member, SEEN_BY_STATUS.get(status))

    async def _follow_real(self, name: str) -> None:
        """Read one process' log until it ends; what it says is from now."""
        async for kind, subject in self._real[name].events():
            if kind == "Received":
                self._facts.saw_user_event(self.now, name, subject)
            else:
                self._saw_by_real(self.now, name, subject, _SEEN_BY_EVENT.get(kind))

    def _saw_by_real(self, now: float, name: str, member: str, seen: Seen | None) -> None:
        """Note how a real agent sees a member; its list and its log may say the same twice."""
        subject = self._members.get(member)
        before = self._facts.views.get(name, {}).get(subject or "", "none")
        self._saw(now, name, member, seen)
        if seen and seen != before and subject and subject != name:
            self._facts.observer(ViewChanged(now, name, subject, seen))


def main() -> None:
    """The first process of the place: run what comes on standard input, answer on the output."""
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
    """Send the command what the run is at, what happens in it, or at last what came out."""
    sys.stdout.buffer.write(pickle.dumps(value))
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    # Under its own name, or what comes back would be of a module that nobody else knows.
    from swimnomad.scenario.backends.hosts.backend import main as run_inside

    run_inside()
