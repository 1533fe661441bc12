"""Progress reports of a run, in virtual time."""

from __future__ import annotations

from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.running.runner import Run

TEXT = """
cluster: {nodes: 3, profile: local}
steps:
  - {after: converged, timeout: 60s, pause: node-1}
  - {after: 2s, resume: node-1}
  - {at: 40s, kill: node-2, id: crash}
expect:
  - {detected: , within: 35s, of: crash}
"""


def test_steps_waits_and_checks_are_reported_in_order() -> None:
    reports: list[str] = []
    facts = Facts(30.0)
    facts.on_progress = reports.append
    runner = Run(load_text(TEXT), SimBackend(facts, 1), facts, 1)
    assert runner.backend.complete(runner.run()).passed
    assert reports == [
        "starting 3 nodes",
        "step 1 (pause) waits up to 60 s for converged",
        "step 1 (pause)",
        "step 2 (resume) runs in 2 s",
        "step 2 (resume)",
        "step 3 (kill) runs at 40 s",
        "step 3 (kill)",
        "waiting for checks: detected",
    ]
