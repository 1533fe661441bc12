"""Searches random scenarios for verdicts that contradict `verdict_properties.py`.

    python -m tests.properties.test_longer_runs 5000 2000
    python -m tests.properties.test_longer_runs --on model 5000 300

A seed determines both the scenario and its runs.
"""

import argparse
import sys
import time
import traceback
from collections import Counter
from pathlib import Path

import pytest
import yaml

from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from tests.cpu_budget import OverBudget, cpu_budget
from tests.properties.schema_scenarios import random_draft
from tests.properties.verdict_properties import (
    NOT_AVAILABILITY,
    REPAIRABLE,
    Finding,
    NoVerdicts,
    Trial,
    properties_for,
)

CPU_SECONDS = 2.0
"""The default CPU budget of each run. A scenario has up to four runs."""


def warm_up(on):
    """Import the backend and compile the model, which must not count against a budget."""
    scenario = load_text("cluster: {nodes: 2}", on)
    run_scenario(scenario, 1, RunOptions(on=on, has_journal=False))


def search(draft, seed, cpu_seconds, counts):
    """Yield the findings of one scenario, and count what could not be examined."""
    try:
        trial = Trial(draft, seed, cpu_seconds)
    except OverBudget:
        counts["over budget"] += 1
        return
    except NoVerdicts as reason:
        counts[str(reason)] += 1
        return
    counts["accepted"] += 1
    counts.update(f"checks {check.outcome}" for check in trial.checks)
    for check_property in properties_for(seed):
        try:
            yield from check_property(trial)
        except OverBudget:
            counts[f"over budget only in {check_property.__name__}"] += 1
        except NoVerdicts as reason:
            counts[f"{reason} only in {check_property.__name__}"] += 1


@pytest.mark.long
@pytest.mark.seeds(4, step=15)
@pytest.mark.parametrize("on", ["sim", "model"])
def test_verdicts_of_random_scenarios_have_the_properties(on, seed):
    warm_up(on)
    counts = Counter()
    for number in range(seed, seed + 15):
        findings = list(search(random_draft(number, on), number, CPU_SECONDS, counts))
        command = f"python -m tests.properties.test_longer_runs --on {on} {number} 1"
        assert not findings, command
    assert counts["accepted"] > counts["over budget"]


def test_exempt_checks_exist():
    assert {*NOT_AVAILABILITY, *REPAIRABLE} <= CHECKS.keys()


@pytest.mark.parametrize(
    ("cluster", "steps", "more", "check", "seed"),
    [
        (  # The partition keeps the writers busy, and probes within each side fail for minutes.
            "nodes: 5, product: loki",
            "{after: 1s, partition: [node-4, node-2]},"
            " {after: 1s, partition: {side: node-1, for: 20s}}",
            "",
            "flaps: 0",
            10797,
        ),
        (  # node-2 is slow to mark the paused node failed, since most of its probes fail.
            "nodes: 7, product: memberlist",
            "{after: 4s, pause: node-4}, {after: 200ms, replace: {target: node-6, how: kill}},"
            " {after: 200ms, partition: [node-2, node-4]}",
            "duration: 40s",
            "flaps: 0",
            20676,
        ),
    ],
)
def test_late_failure_that_the_search_has_found_is_no_pass(cluster, steps, more, check, seed):
    text = f"cluster: {{{cluster}, start: ready}}\nsteps: [{steps}]\nexpect: [{check}]\n{more}"
    assert not run_scenario(load_text(text), seed, NO_JOURNAL).passed


def save(document, path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(yaml.safe_dump(document, default_flow_style=None, sort_keys=False, width=100))
    return path


def test_budget_that_ends_in_a_finalizer_is_raised_afterwards():
    class Spinning:
        def __del__(self):
            while True:
                pass

    with pytest.raises(OverBudget), cpu_budget(0.01):
        Spinning()


def report(seed, options, counts):
    """Search one scenario, print its findings with their files, and return their properties."""
    findings, document = [], {}
    try:
        draft = random_draft(seed, options.on)
        document = draft.document
        for finding in search(draft, seed, options.cpu_seconds, counts):
            findings.append(finding)  # noqa: PERF402 - a crash must keep the earlier findings
    except Exception:
        findings.append(Finding("crash", traceback.format_exc(limit=-3), document))
    stem = f"{options.on}-{seed}"
    if findings:
        print(f"seed {seed}: {save(document, options.out / f'{stem}.yaml')}")
    variants = []
    for finding in findings:
        if finding.variant not in variants:
            variants.append(finding.variant)
            path = options.out / f"{stem}-{len(variants)}-{finding.property}.yaml"
            print(f"  {finding.property}: {save(finding.variant, path)}")
        print(f"    {finding.text}", flush=True)
    return {finding.property for finding in findings}


def main():
    parser = argparse.ArgumentParser(
        prog="python -m tests.properties.test_longer_runs",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("first", type=int, help="First random seed.")
    parser.add_argument("count", type=int, help="Number of scenarios.")
    parser.add_argument("--on", choices=["sim", "model"], default="sim", help="Backend.")
    parser.add_argument(
        "--cpu-seconds", type=float, default=CPU_SECONDS, help="CPU budget of each run."
    )
    parser.add_argument(
        "--out", type=Path, default=Path("build/verdicts"), help="Directory for the files."
    )
    options = parser.parse_args()
    warm_up(options.on)
    counts, found = Counter(), Counter()
    for seed in range(options.first, options.first + options.count):
        found.update(report(seed, options, counts))
    print(f"{options.count} scenarios on {options.on} in {time.process_time():.0f} s of CPU time")
    for name, count in sorted(counts.items()):
        print(f"  {name}: {count}")
    print("scenarios with findings")
    for name in ("longer-run", "later-step", "outage", "duration", "crash"):
        print(f"  {name}: {found[name]}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
