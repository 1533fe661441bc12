"""The CPU time of scripts: with and without 100 calls of `expect`, and with ten times the steps.

python -m bench scripts
"""

import time
from collections.abc import Callable

from swimnomad import Simulation, checks

CALLS = 100
ROUND_SECONDS = 20
REPEATS = 3
STEPS = (200, 2000)
Expect = Callable[..., object]
Round = Callable[[Simulation, Expect, int], None]


def quiet(sim: Simulation, expect: Expect, number: int) -> None:
    """Check the whole run so far."""
    sim.run(ROUND_SECONDS)
    node = f"node-{number % len(sim.nodes) + 1}"
    expect([checks.converged(), checks.flaps(0), checks.status(node, "alive")][number % 3])


def after_each_step(sim: Simulation, expect: Expect, number: int, wait: float = 0.0) -> None:
    """Kill a node and expect its detection, or restart it and expect convergence."""
    is_kill = number % 2 == 0
    step = sim.kill("random") if is_kill else sim.restart("random")
    sim.run(wait)
    expect(checks.detected() if is_kill else checks.converged(), within=2 * ROUND_SECONDS)
    sim.run(until=max(sim.now, step.time + ROUND_SECONDS))


def after_a_wait(sim: Simulation, expect: Expect, number: int) -> None:
    """Do the same, but add each check when its outcome is in the past."""
    after_each_step(sim, expect, number, ROUND_SECONDS)


def cpu_seconds(nodes: int, play: Round, *, has_checks: bool) -> float:
    """Return the CPU time of one script."""
    start = time.process_time()
    sim = Simulation(nodes, start="converged")
    for number in range(CALLS):
        play(sim, sim.expect if has_checks else lambda *_, **__: None, number)
    return time.process_time() - start


def pause_briefly(sim: Simulation) -> None:
    """Take one step, and let little time pass, so that the calls' own cost shows."""
    sim.pause("s2", duration="10ms")
    sim.run("200ms")


def send_event(sim: Simulation) -> None:
    """Take one step, and check it."""
    name = f"event-{sim.now}"
    sim.event(name)
    sim.expect(checks.event_delivered(name), within="30s")


def pause_and_converge(sim: Simulation) -> None:
    """Take one step, and check the cluster after its fault has ended."""
    sim.pause("node-2", duration="1s")
    sim.expect(checks.converged(), within="1m")


def steps_seconds(step: Callable[[Simulation], None], steps: int) -> float:
    """Return the CPU time of a script with this many steps."""
    sim = Simulation(3, start="converged")
    start = time.process_time()
    for _ in range(steps):
        step(sim)
    return time.process_time() - start


def main() -> None:
    """Print the best of a few runs for each script."""
    print(f"{'CPU s, by number of steps':28} {STEPS[0]:8} {STEPS[1]:8} {'ratio':>8}")
    for step in (pause_briefly, send_event, pause_and_converge):
        few, many = (min(steps_seconds(step, steps) for _ in range(REPEATS)) for steps in STEPS)
        label = step.__name__.replace("_", " ")
        print(f"{label:28} {few:8.2f} {many:8.2f} {many / few:8.2f}", flush=True)
    print()
    print(f"{'CPU s':28} {'without':>8} {'with':>8} {'ratio':>8}")
    for nodes in (5, 20):
        for play in (quiet, after_each_step, after_a_wait):
            plain, checked = (
                min(cpu_seconds(nodes, play, has_checks=has_checks) for _ in range(REPEATS))
                for has_checks in (False, True)
            )
            label = f"{nodes} nodes, {play.__name__.replace('_', ' ')}"
            print(f"{label:28} {plain:8.2f} {checked:8.2f} {checked / plain:8.2f}", flush=True)


if __name__ == "__main__":
    main()
