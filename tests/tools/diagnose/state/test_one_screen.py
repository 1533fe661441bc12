"""The terminal shows the verdict, then the next thing to do, then the evidence."""

import re
import subprocess

import pytest

from swimnomad import diagnose
from swimnomad.cli.simulate.diagnose_output import echo_diagnosis
from tests.tools.diagnose.state.saved import SAVED, reported

STEP = re.compile(r" {4}on \S+ | {9}")


@pytest.fixture
def lines_of(capsys):
    def lines(diagnosis, **options):
        echo_diagnosis(diagnosis, suggests_scenario=True, **options)
        return capsys.readouterr().out.splitlines()

    return lines


@pytest.mark.parametrize("path", sorted(SAVED.rglob("*.json")), ids=lambda path: path.stem)
def test_output_fits_on_one_screen(lines_of, path):
    diagnosis = diagnose(path)
    lines = lines_of(diagnosis)
    count = sum(not STEP.match(line) for line in lines)
    assert count <= 40 * max(len(diagnosis.findings), 1), "\n".join(lines)
    if len(diagnosis.findings) == 1:
        assert any(STEP.match(line) or line.startswith("    - ") for line in lines[:10])
        assert sum(line.startswith("  If ") for line in lines) <= 3


def test_default_consul_starts_with_the_tunnel_and_gives_its_reason_once(lines_of):
    lines = lines_of(diagnose(SAVED / "reported/default-consul.json"))
    assert "ssh -L" in " ".join(lines[:5])
    text = " ".join(" ".join(lines).split())
    assert (text.count("ssh -L"), text.count("the Raft state of")) == (1, 1)


def test_eight_cases_become_two_unless_all_are_requested(lines_of):
    diagnosis = diagnose(SAVED / "reported/eight-alternatives.json")
    some, none = (line for line in lines_of(diagnosis) if line.startswith("  If "))
    assert "any of n1, n2 and n3 still has its data" in some
    assert "n1, n2 and n3 are gone for good" in none
    assert sum(line.startswith("  If ") for line in lines_of(diagnosis, all_repairs=True)) == 8


@pytest.mark.parametrize("all_repairs", [False, True])
def test_advice_on_a_step_is_printed_only_with_that_step(lines_of, all_repairs):
    lines = lines_of(diagnose(SAVED / "consul/down/quorum-lost.json"), all_repairs=all_repairs)
    assert any("`list-peers` never succeeds" in line for line in lines) is all_repairs
    assert any("Before you write peers.json" in line for line in lines)


@pytest.mark.parametrize("status", [0, 1])
def test_wait_for_a_leader_fails_if_none_comes(status):
    steps = reported("eight-alternatives").findings[0].repairs[1].steps
    (wait,) = (step.command for step in steps if "list-peers" in step.command)
    script = f"sleep() {{ :; }}; nomad() {{ return {status}; }}; {wait}; echo $?"
    assert subprocess.check_output(["sh", "-c", script], text=True) == f"{status}\n"
