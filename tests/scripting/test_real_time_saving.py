"""The saved file of a script on real agents waits for conditions, whose times vary."""

import pytest

from swimnomad import Cluster, checks
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.actions import Action
from swimnomad.scripting.script import Script


def saved_wait(fault, check, idle):
    """Return the `after` of a step that follows a check of 4 s, and then some idle time."""
    steps = f"[{{{fault}, id: a}}, event: next]"
    rest = f"expect: [{{{check}: , within: 9s, of: a}}], exact-timing: true"
    setup = load_text(f"{{cluster: {{nodes: 3, raft: true}}, steps: {steps}, {rest}}}")
    script = Script(setup, is_real_time=True)
    script.add_step(Action(0.0, setup.steps[0], "1", ended=1.0))
    script.waited(1.01)
    script.add_check(setup.expect[0], 5.0, has_passed=True)
    script.waited(5.0 + idle)
    script.add_step(Action(script.now, setup.steps[1], "2", ended=script.now))
    after = script.finished().steps[1].after
    return getattr(after, "word", after)


@pytest.mark.parametrize(
    ("fault", "check", "idle", "after"),
    [
        ("kill: node-1", "detected", 0.01, "detected"),
        ("kill: node-1", "detected", 10, 14),
        ("kill: node-1", "leader", 0.01, "leader"),
        ("restart: node-1", "converged", 0.01, "converged"),
        # These would be met at once, before the fault has any effect.
        ("partition: node-1", "leader", 0, 4),
        ("kill: node-1", "agree", 0, 4),
    ],
)
def test_wait_for_a_check_is_saved_as_a_condition(fault, check, idle, after):
    assert saved_wait(fault, check, idle) == after


@pytest.mark.live
@pytest.mark.real_clock
def test_saved_file_passes_whenever_the_failure_is_detected():
    with Cluster(3, on="live") as cluster:
        cluster.kill("s3")
        cluster.expect(checks.detected(), within="30s")
        cluster.expect(checks.status("s3", "failed"))
        cluster.restart("s3")
        cluster.expect(checks.converged(), within="30s")
    saved = load_text(cluster.scenario(), "live")
    assert saved.steps[1].after.word == "detected"
    assert run_scenario(saved, 1, RunOptions(on="live")).passed
    assert all(run_scenario(saved, seed, NO_JOURNAL).passed for seed in range(10))
