"""Members with little processor time, real and simulated: `python -m reproduce.starved`.

Simulates every case that real Serf agents went through, and writes both into
reproduce/measurements.md. `--real NAME` reruns them on real agents: Linux, as root, with
the program serf, on a machine that has little else to do.
"""

import argparse
import os
import platform
import random
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from reproduce.effort import Effort, jobs_default
from reproduce.measurements import write_section
from reproduce.numbers import mean
from reproduce.pool import Pool, settings_of
from reproduce.starved_agents import Task
from reproduce.starved_cases import AFTER, LENGTH, QUIET, SIZE, Case, Counter, Outcome
from swimnomad.base.cpu_quotas import quota_of
from swimnomad.errors import UsageError
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.isolation import check_possible, isolated
from swimnomad.live.hosts.network import TOOLS
from swimnomad.protocol.serf.events import MemberFailed
from swimnomad.sim.host import Host
from swimnomad.sim.host_faults import limit_cpu
from swimnomad.sim.world import World

RESULTS = Path(__file__).resolve().parent / "starved.json"
"""What real agents did; kept, since it takes a machine for itself."""
CASES = (
    *(Case(count, 0.001) for count in (32, 8, 16, 4, 1)),
    *(Case(count, 0.002) for count in (32, 8)),
    *(Case(count, stop=15.0, go=1.0) for count in (8, 32)),
    *(Case(count, 0.02, rivals=16) for count in (32, 8)),
    *(Case(count, 0.004) for count in (32, 8)),
)
SIMULATED = 3
"""Simulated runs of each case."""


Results = dict[str, tuple[Outcome, ...]]
"""Real runs by program and machine."""


def simulate(case: Case, size: int = SIZE, length: float = LENGTH) -> Outcome:
    """The same with simulated members that follow Serf's rules."""
    # The real pools are too young for push/pulls, which would bring refutations past the datagrams.
    settings = settings_of("lan", compat="upstream", push_pull_interval=0.0)
    pool = Pool(size, settings, f"starved/{case.seed}", with_serf=True)
    numbers = {name: number for number, name in enumerate(pool.names)}
    members = frozenset(random.Random(case.seed).sample(range(size), case.count))
    world = pool.world
    world.run_for(QUIET)
    counter = Counter(case, members, world.now)

    def note(now: float, node: str, event: MemberFailed) -> None:
        counter.note(now, numbers[node], numbers[event.member.name])

    pool.watch(MemberFailed, note)
    hosts = [world.hosts[pool.names[number]] for number in sorted(members)]
    if case.stop:
        stop_and_go(world, hosts, case, length)
    else:
        quota, period = quota_of(case.own_share)
        for host in hosts:
            limit_cpu(host, quota / 1e6, period / 1e6)
        world.run_for(length)
        for host in hosts:
            host.feed()
    world.run_for(AFTER)
    return counter.outcome()


def simulate_often(case: Case) -> list[Outcome]:
    """Several runs, each with other members."""
    found = []
    for seed in range(1, SIMULATED + 1):
        found.append(simulate(msgspec.structs.replace(case, seed=seed)))
        print("simulated", shown(found[-1]), flush=True)
    return found


def stop_and_go(world: World, hosts: Sequence[Host], case: Case, length: float) -> None:
    """Stop simulated members, let them run, and so on for so long."""
    until = world.now + length
    while world.now < until:
        for host in hosts:
            host.pause()
        world.run_for(case.stop)
        for host in hosts:
            host.resume()
        world.run_for(case.go)


def measure(cases: Sequence[Case], size: int, length: float) -> Iterator[Outcome]:
    """Let real agents go through the cases; yields what each came to.

    Raises:
        UsageError: If this machine cannot do it.
    """
    check_possible((*TOOLS, "serf"))
    with group_folder() as groups:
        task = msgspec.json.encode(Task(tuple(cases), size, length, str(groups))).decode()
        command = isolated("reproduce.starved_agents", task)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as place:
            assert place.stdout is not None
            for line in place.stdout:
                yield msgspec.json.decode(line, type=Outcome)


def shown(outcome: Outcome) -> str:
    """One run for the terminal."""
    case = outcome.case
    return (
        f"{case.count:3} members, {case.text()}: {outcome.about_starved:,} about "
        f"starved members, first after {_seconds(outcome.first)}; {outcome.about_healthy} about "
        f"healthy ones, {outcome.by_healthy} of them by healthy ones"
    )


def measure_anew(cases: Sequence[Case], agents: str) -> None:
    """Let real agents, called so, go through the cases, and keep each outcome at once."""
    results, found = read_results(), []
    system = f"Linux {platform.release().partition('-')[0]}, {os.cpu_count()} cores"
    for outcome in measure(cases, SIZE, LENGTH):
        print("real     ", shown(outcome), flush=True)
        found.append(outcome)
        results[f"{agents}, {system}"] = tuple(found)
        RESULTS.write_bytes(msgspec.json.format(msgspec.json.encode(results)) + b"\n")


def read_results() -> Results:
    """What real agents did so far."""
    return msgspec.json.decode(RESULTS.read_bytes(), type=Results) if RESULTS.exists() else {}


def table(real: Sequence[Outcome], simulated: Sequence[Sequence[Outcome]]) -> list[str]:
    """Both side by side; of the simulated runs the means."""
    lines = [
        "| Starved | CPU | About starved: real | simulated | First after: real | simulated "
        "| About healthy: real | simulated | By healthy: real | simulated |",
        "|---|---|---|---|---|---|---|---|---|---|",
    ]
    for one, others in zip(real, simulated, strict=True):
        case = one.case
        firsts = [other.first for other in others if other.first is not None]
        cells = [
            str(case.count),
            case.text(),
            f"{one.about_starved:,}",
            f"{mean([other.about_starved for other in others]):,.0f}",
            _seconds(one.first),
            _seconds(mean(firsts) if firsts else None),
            f"{one.about_healthy}",
            f"{mean([other.about_healthy for other in others]):.1f}",
            f"{one.by_healthy}",
            f"{mean([other.by_healthy for other in others]):.1f}",
        ]
        lines.append(f"| {' | '.join(cells)} |")
    return lines


def write_page(results: Results, simulated: Mapping[Case, Sequence[Outcome]]) -> None:
    """Put the tables into the page."""
    lines = []
    for name, outcomes in results.items():
        lines += [f"{name}:", "", *table(outcomes, [simulated[one.case] for one in outcomes]), ""]
    write_section("starved", lines[:-1])


def _seconds(value: float | None) -> str:
    return "never" if value is None else f"{value:.0f} s"


def main(arguments: Sequence[str]) -> int:
    """Measure if asked to, simulate, and write the page."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.starved", description=__doc__)
    help_real = "let real agents go through it anew, called NAME: 'Serf 0.10.2, memberlist 0.5.2'"
    parser.add_argument("--real", metavar="NAME", help=help_real)
    parser.add_argument("--jobs", type=int, default=jobs_default(), help="processes that simulate")
    given = parser.parse_args(arguments)
    if given.real:
        try:
            measure_anew(CASES, given.real)
        except UsageError as error:
            print(error, file=sys.stderr)
            return 2
    results = read_results()
    asked = dict.fromkeys(one.case for found in results.values() for one in found)
    simulated = Effort(jobs=given.jobs).spread(simulate_often, asked)
    write_page(results, dict(zip(asked, simulated, strict=True)))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
