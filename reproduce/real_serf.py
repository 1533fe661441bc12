"""Real Serf agents killed in a pool of 100: `python -m reproduce.real_serf`, Linux, as root.

How long until each other member reports the failure? The published figure rests on 30 kills, which
is few for a 99th percentile; this makes as many as asked for. Every agent (Debian package serf) is
on a host of its own, with delay and loss between them. All of it lives in a place that vanishes
with this command, however it ends: see `swimnomad.live.hosts`.

Several members are dead at one time, to save hours: nothing that finds one of them dead depends on
the others. A killed agent is started again, and is killed again at the earliest when all others
have seen it return.
"""

import argparse
import contextlib
import json
import os
import random
import re
import selectors
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from subprocess import PIPE

from reproduce.numbers import median, percentile
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.live.hosts.isolation import check_possible, end_with_the_command, isolated
from swimnomad.live.hosts.network import TOOLS, HostNetwork, address_of, inside

WEATHER = LinkFault(direction="in", loss=0.01, latency=Latency("normal", 0.002, 0.001))
"""What every way between two hosts is like."""
PATIENCE = 90.0
"""Seconds within which a pool must have formed, and a death or a return be known to all."""
QUIET = 35.0
"""Seconds between the last join and the first kill: more than a push/pull interval."""
BATCH = 30
"""Kills behind the published figure."""
EVENT = re.compile(rb"serf: EventMember(Join|Failed|Leave): member(\d+) ")
RESAMPLES = 2000


class Agent:
    """One member: its process and the members that it sees.

    Args:
        number: Its own; the address and the name follow from it.
        others: The members through which it joins the pool.
    """

    def __init__(self, number: int, others: Iterable[int]) -> None:
        self.number = number
        self.known = {number}
        self._others = [other for other in others if other != number]
        self.start()

    def start(self) -> None:
        """Start the process."""
        self.known = {self.number}
        self.rest = b""
        command = [*inside(self.number), "serf", "agent"]
        command += [f"-node=member{self.number}", f"-bind={address_of(self.number)}:7946"]
        command += ["-rpc-addr=127.0.0.1:7373", "-profile=lan", "-log-level=info"]
        command += [f"-retry-join={address_of(other)}" for other in self._others]
        command += ["-retry-interval=1s"]
        self.process = subprocess.Popen(command, stdout=PIPE, stderr=subprocess.DEVNULL, bufsize=0)

    def read(self) -> list[tuple[str, int]]:
        """What it has logged since: kinds of event and the members concerned."""
        assert self.process.stdout is not None
        *lines, self.rest = (self.rest + os.read(self.process.stdout.fileno(), 65_536)).split(b"\n")
        return [
            (found[1].decode(), int(found[2])) for line in lines if (found := EVENT.search(line))
        ]


class Death:
    """A kill and who has reported it when."""

    def __init__(self, victim: int, killed: float, witnesses: set[int]) -> None:
        self.victim = victim
        self.killed = killed
        self.missing = witnesses
        self.delays: list[float] = []


class Pool:
    """The agents, the deaths under way and those that are over."""

    def __init__(self, size: int, rng: random.Random) -> None:
        self._rng = rng
        self._selector = selectors.DefaultSelector()
        self._size = size
        self.agents = [
            Agent(number, ((number + step) % size for step in (1, 7))) for number in range(size)
        ]
        for agent in self.agents:
            self._listen(agent)
        self._deaths: dict[int, Death] = {}
        self._returning: dict[int, float] = {}
        self.over: list[Death] = []
        self.false = 0

    def _listen(self, agent: Agent) -> None:
        assert agent.process.stdout is not None
        self._selector.register(agent.process.stdout, selectors.EVENT_READ, agent)

    def watch(self, until: float) -> None:
        """Read what the agents report until a moment of the monotonic clock."""
        while (patience := until - time.monotonic()) > 0:
            for key, _ in self._selector.select(patience):
                now = time.monotonic()
                for kind, about in key.data.read():
                    self._note(now, key.data, kind, about)

    def _note(self, now: float, agent: Agent, kind: str, about: int) -> None:
        if kind == "Join":
            agent.known.add(about)
            return
        agent.known.discard(about)
        death = self._deaths.get(about)
        if death is None:
            # A late rumour of the last death while the member returns is none of our concern.
            self.false += about not in self._returning
        elif agent.number in death.missing:
            death.missing.discard(agent.number)
            death.delays.append(now - death.killed)

    def wait_until_formed(self) -> None:
        """Wait until everybody knows everybody.

        Raises:
            RuntimeError: That took longer than `PATIENCE`.
        """
        deadline = time.monotonic() + PATIENCE
        while any(len(agent.known) < self._size for agent in self.agents):
            if time.monotonic() > deadline:
                raise RuntimeError(f"no pool of {self._size} agents within {PATIENCE:g} s")
            self.watch(time.monotonic() + 0.1)

    def kill_one(self) -> None:
        """Kill a member that nobody misses at present."""
        away = {*self._deaths, *self._returning}
        present = [number for number in range(self._size) if number not in away]
        victim = self._rng.choice(present)
        agent = self.agents[victim]
        assert agent.process.stdout is not None
        self._selector.unregister(agent.process.stdout)
        agent.process.kill()
        self._deaths[victim] = Death(victim, time.monotonic(), {*present} - {victim})
        agent.process.wait()
        agent.process.stdout.close()

    def settle(self) -> None:
        """Bring back whom all have reported, and count as present whom all have seen return.

        Raises:
            RuntimeError: Somebody has not noticed a death or a return within `PATIENCE`.
        """
        now = time.monotonic()
        for death in list(self._deaths.values()):
            # One killed meanwhile cannot report any more.
            death.missing -= self._deaths.keys()
            if not death.missing:
                del self._deaths[death.victim]
                self.over.append(death)
                self.agents[death.victim].start()
                self._listen(self.agents[death.victim])
                self._returning[death.victim] = now
            elif now > death.killed + PATIENCE:
                raise RuntimeError(f"member{death.victim} is dead; no report by {death.missing}")
        for number, since in list(self._returning.items()):
            others = [one for one in self.agents if one.number not in self._deaths]
            if all(number in one.known for one in others):
                del self._returning[number]
            elif now > since + PATIENCE:
                raise RuntimeError(f"member{number} is back and somebody has not noticed")

    @property
    def deaths(self) -> int:
        """Members dead at present."""
        return len(self._deaths)


def kill_many(pool: Pool, kills: int, at_once: int, rng: random.Random) -> None:
    """Kill members at random moments; see the head of this file."""
    begun = 0
    while len(pool.over) < kills:
        if begun < kills and pool.deaths < at_once:
            pool.watch(time.monotonic() + rng.random() * 10 / at_once)
            pool.kill_one()
            begun += 1
        pool.watch(time.monotonic() + 0.1)
        done = len(pool.over)
        pool.settle()
        if len(pool.over) // 10 > done // 10:
            report(pool)


def interval(deaths: list[list[float]], share: float, rng: random.Random) -> tuple[float, float]:
    """95 % confidence interval of a percentile of all delays.

    Whole kills are drawn anew, not single delays: the reports of one kill come together.
    """
    drawn = []
    for _ in range(RESAMPLES):
        sample = rng.choices(deaths, k=len(deaths))
        drawn.append(percentile([delay for death in sample for delay in death], share))
    return percentile(drawn, 0.025), percentile(drawn, 0.975)


def report(pool: Pool) -> None:
    """Print what is known so far."""
    delays = [delay for death in pool.over for delay in death.delays]
    load = os.getloadavg()[0]
    print(
        f"{len(pool.over)} kills, {len(delays):,} reports, {pool.false} false; "
        f"median {median(delays):.3f} s, 99th percentile {percentile(delays, 0.99):.3f} s, "
        f"longest {max(delays):.3f} s; load {load:.1f}",
        flush=True,
    )


def measure(given: argparse.Namespace) -> None:
    """Inside of the place: lay the wires, run, print."""
    end_with_the_command()
    rng = random.Random(given.seed)
    network = HostNetwork(given.size)
    for host in network.hosts:
        network.set_fault(host, "weather", WEATHER)
    pool = Pool(given.size, rng)
    pool.wait_until_formed()
    print(f"{given.size} agents know each other", flush=True)
    pool.watch(time.monotonic() + given.quiet)
    kill_many(pool, given.kills, given.at_once, rng)
    report(pool)
    deaths = [death.delays for death in pool.over]
    batches = [
        percentile([delay for death in deaths[at : at + BATCH] for delay in death], 0.99)
        for at in range(0, len(deaths) - BATCH + 1, BATCH)
    ]
    print(f"99th percentile of each {BATCH} kills: {', '.join(f'{b:.1f}' for b in batches)}")
    for share in (0.5, 0.99):
        low, high = interval(deaths, share, rng)
        print(f"percentile {100 * share:g}: 95 % confidence {low:.3f} … {high:.3f} s")
    if given.output is not None:
        given.output.write_text(json.dumps(deaths))


def main(arguments: list[str]) -> int:
    """Check, make the place, measure in it."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_serf", description=__doc__)
    parser.add_argument("--size", type=int, default=100)
    parser.add_argument("--kills", type=int, default=370)
    parser.add_argument("--at-once", type=int, default=3, help="members dead at one time")
    parser.add_argument("--quiet", type=float, default=QUIET, help="seconds before the first kill")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--output", type=Path, help="write the delays of each kill here, as JSON")
    parser.add_argument("--isolated-for", help=argparse.SUPPRESS)
    given = parser.parse_args(arguments)
    if given.isolated_for:
        measure(given)
        return 0
    try:
        check_possible((*TOOLS, "serf"))
    except UsageError as error:
        print(error, file=sys.stderr)
        return 2
    command = isolated("reproduce.real_serf", *arguments)
    with contextlib.suppress(KeyboardInterrupt), subprocess.Popen(command, stdin=PIPE) as place:
        return place.wait()
    return 130


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
