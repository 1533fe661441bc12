"""A check's result says what its time limit counts from."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.check_text import check_lines
from swimnomad.scenario.run import run_scenario

PARTITION = "partition: {side: node-1, for: 5s}"


def check_after(steps, check):
    text = f"cluster: {{nodes: 3, raft: true, start: ready}}\nsteps: [{steps}]\nexpect: [{check}]"
    return run_scenario(load_text(text), 1, NO_JOURNAL).checks[0]


@pytest.mark.parametrize(
    ("steps", "word", "origin"),
    [
        ("", "leader", "the start of the run"),
        (PARTITION, "converged", "the end of the fault"),
        (PARTITION, "leader", "the start of the fault"),
        ("kill: {target: node-1, for: 5s}", "converged", "the end of the fault"),
        ("kill: node-1", "detected", "the kill step"),
        ("leave: node-1", "converged", "the start of the leave step"),
        ("pause: {target: node-1, for: 1s, every: 3s}", "leader", "the end of the last fault"),
        (f"repeat: {{times: 2, steps: [{PARTITION}]}}", "leader", "the end of the repeat step"),
    ],
)
def test_passed_check_names_the_start_of_its_limit(steps, word, origin):
    check = check_after(steps, f"{{{word}: true, within: 60s}}")
    assert check_lines(check)[0].endswith(f"(limit 60 s from {origin})")


def test_failed_check_names_the_start_of_its_limit():
    check = check_after("kill: node-1", "{detected: true, within: 1s}")
    assert check_lines(check)[1].endswith("within 1 s of the kill step")


def test_check_without_a_limit_has_no_origin():
    assert check_after(PARTITION, "flaps: 5").limit_from is None
