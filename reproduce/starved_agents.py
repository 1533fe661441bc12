"""Real Serf agents that get little processor time, each on a host of its own.

Run by `python -m reproduce.starved --real` inside of a place that vanishes with that command.
"""

import random
import selectors
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from reproduce.real_serf import Agent
from reproduce.starved_cases import AFTER, QUIET, Case, Counter, Outcome
from swimnomad.live.hosts.cpu_groups import CpuGroup
from swimnomad.live.hosts.isolation import end_with_the_command
from swimnomad.live.hosts.network import HostNetwork

PATIENCE = 20.0
"""Seconds in which a pool forms if it does so by gossip alone."""
RIVAL = ("sh", "-c", "while :; do :; done")


class Task(msgspec.Struct, frozen=True):
    """What the command hands in."""

    cases: tuple[Case, ...]
    size: int
    length: float
    groups: str
    """The folder for control groups."""


class Pool:
    """The agents and what they report."""

    def __init__(self, size: int) -> None:
        self.agents = [Agent(number, {0, number // 2}) for number in range(size)]
        self.counter: Counter | None = None
        """Who counts the failures; None: nobody yet."""
        self._selector = selectors.DefaultSelector()
        for agent in self.agents:
            assert agent.process.stdout is not None
            self._selector.register(agent.process.stdout, selectors.EVENT_READ, agent)

    def watch(self, seconds: float) -> None:
        """Read what they report for so long."""
        until = time.monotonic() + seconds
        while (patience := until - time.monotonic()) > 0:
            for key, _ in self._selector.select(patience):
                for kind, about in key.data.read():
                    self._note(key.data, kind, about)

    def is_formed(self) -> bool:
        """Wait until everybody knows everybody; whether that took less than `PATIENCE`."""
        deadline = time.monotonic() + PATIENCE
        while any(len(agent.known) < len(self.agents) for agent in self.agents):
            if time.monotonic() > deadline:
                return False
            self.watch(0.1)
        return True

    def end(self) -> None:
        """Kill them all."""
        for agent in self.agents:
            agent.process.kill()
        for agent in self.agents:
            agent.process.wait()
            assert agent.process.stdout is not None
            agent.process.stdout.close()
        self._selector.close()

    def _note(self, agent: Agent, kind: str, about: int) -> None:
        if kind == "Join":
            agent.known.add(about)
        elif self.counter is not None:
            self.counter.note(time.monotonic(), agent.number, about)


@contextmanager
def starved(pool: Pool, members: frozenset[int], case: Case, groups: Path) -> Iterator[None]:
    """Give members little time for the length of the block."""
    limited, rivals = [], []
    for number in members:
        group = CpuGroup(groups / f"host{number}")
        group.limit(case.cpu)
        group.add(pool.agents[number].process.pid)
        limited.append(group)
        for _ in range(case.rivals):
            rivals.append(subprocess.Popen(RIVAL))
            group.add(rivals[-1].pid)
    try:
        yield
    finally:
        for rival in rivals:
            rival.kill()
        for group in limited:
            group.limit(None)
        for rival in rivals:
            rival.wait()


def stop_and_go(pool: Pool, members: frozenset[int], case: Case, length: float) -> None:
    """Stop members by a signal, let them run, and so on for so long."""
    until = time.monotonic() + length
    while time.monotonic() < until:
        for what, seconds in ((signal.SIGSTOP, case.stop), (signal.SIGCONT, case.go)):
            for number in members:
                pool.agents[number].process.send_signal(what)
            pool.watch(seconds)


def formed_pool(size: int) -> Pool:
    """A pool in which everybody knows everybody.

    Now and then somebody misses the news of a join, and would hear of it minutes later. Then
    another pool is quicker.
    """
    while not (pool := Pool(size)).is_formed():
        pool.end()
    return pool


def run(case: Case, task: Task) -> Outcome:
    """One run with a new pool."""
    pool = formed_pool(task.size)
    try:
        pool.watch(QUIET)
        members = frozenset(random.Random(case.seed).sample(range(task.size), case.count))
        pool.counter = Counter(case, members, time.monotonic())
        if case.stop:
            stop_and_go(pool, members, case, task.length)
        else:
            with starved(pool, members, case, Path(task.groups)):
                pool.watch(task.length)
        pool.watch(AFTER)
        return pool.counter.outcome()
    finally:
        pool.end()


def main() -> None:
    """The first process of the place: the task is the last argument, outcomes go to the output."""
    end_with_the_command()
    task = msgspec.json.decode(sys.argv[-1], type=Task)
    HostNetwork(task.size)
    for case in task.cases:
        print(msgspec.json.encode(run(case, task)).decode(), flush=True)


if __name__ == "__main__":
    main()
