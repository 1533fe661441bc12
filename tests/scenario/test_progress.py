"""Progress reports of a run, in virtual time."""

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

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
    assert run_scenario(load_text(TEXT), 1, RunOptions(on_progress=reports.append)).passed
    assert reports == [
        "starting 3 nodes",
        "step 1 (pause) waits up to 60 s for converged",
        "step 1 (pause)",
        "step 2 (resume) runs in 2 s",
        "step 2 (resume)",
        "step 3 (kill) runs at 40 s",
        "step 3 (kill)",
        "waiting for checks: detected",
        "waiting for the queued messages to be sent",
    ]
