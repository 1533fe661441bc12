"""Runs a case on `sim` or on the model."""

import json
import random

from reproduce.load import cases
from reproduce.load.cases import WINDOW, Burst, Case, Figures, RingFault, Steady
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.cpu_limit import estimated_cpu


def simulate(case: Case, on: str, seed: int) -> Figures:
    """Run a case once, and return the same figures as a real run."""
    if isinstance(case, Steady):
        return _steady(case, on, seed)
    return _ring_fault(case, on, seed) if isinstance(case, RingFault) else _burst(case, on, seed)


def _scenario(case: Case, on: str, **keys: object) -> Scenario:
    settings = {} if isinstance(case, Burst) else dict(case.settings)
    cluster = {"product": case.product, "nodes": case.nodes, "start": "converged"}
    if isinstance(case, Steady):
        cluster |= case.keys
    document = {"cluster": {**cluster, "overrides": settings}, **keys}
    return load_text(json.dumps(document), on)


def _run(scenario: Scenario, on: str, seed: int) -> Result:
    return run_scenario(scenario, seed, RunOptions(on=on, has_journal=False))


def _steady(case: Steady, on: str, seed: int) -> Figures:
    updates = {"rate": case.rate, "size": f"{case.size}B", "for": f"{WINDOW}s", "target": "node-1"}
    steps = [{"broadcast": updates}] if case.rate else []
    scenario = _scenario(case, on, steps=steps, duration=f"{WINDOW}s", settle="1ms")
    load = _run(scenario, on, seed).load
    assert load is not None
    # A result has this estimate only where it has agreed in this comparison.
    swim = gossip_settings(scenario.cluster.profile, overrides=scenario.cluster.settings)
    return {
        cases.BYTES: load.bytes,
        cases.CONNECTIONS: load.connections or 0.0,
        cases.CPU: 1000 * estimated_cpu(load.messages or 0.0, swim),
    }


def _burst(case: Burst, on: str, seed: int) -> Figures:
    step = {"broadcast": {"count": case.count, "size": f"{case.size}B", "target": "node-1"}}
    network = {"latency": f"{case.latency}s"} if case.latency else {}
    scenario = _scenario(case, on, steps=[step], network=network, duration=f"{WINDOW}s")
    result = _run(scenario, on, seed)
    return {
        cases.HALF: result.update_half_s or WINDOW,
        cases.MOST: result.update_p99_s or WINDOW,
        cases.BURST_BYTES: (result.bytes or 0) / case.nodes,
    }


def _ring_fault(case: RingFault, on: str, seed: int) -> Figures:
    start = round(1 + random.Random(seed).random(), 3)  # Timestamps are whole seconds.
    names = [f"node-{case.nodes - number}" for number in range(case.affected)]
    fault = {"side" if case.step == "partition" else "target": names, "for": f"{case.length}s"}
    if case.step == "loss":
        fault["rate"] = f"{case.loss_percent}%"
    steps, length = [{"at": f"{start}s", case.step: fault}], case.length + case.aftermath
    scenario = _scenario(case, on, steps=steps, duration=f"{start + length:.3f}s")
    periods = _run(scenario, on, seed).unhealthy_periods
    if not periods:
        return {cases.UNHEALTHY: length, cases.RECOVERED: 0}
    end = max(one.start_s + one.length_s for one in periods) - start
    return {cases.UNHEALTHY: periods[0].start_s - start, cases.RECOVERED: max(end - case.length, 0)}
