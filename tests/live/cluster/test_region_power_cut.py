"""A region loses no acknowledged write when servers are killed, and the checker detects losses."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.live.region_power_cut import digest_of, judge


def notes(*lines: str) -> list[list[str]]:
    return [line.split() for line in lines]


@pytest.mark.real_clock
def test_killed_servers_lose_no_write_and_restore_atomically(tmp_path: Path) -> None:
    """For the long run: python -m tests.live.region_power_cut --kills 200"""
    command = [sys.executable, "-m", "tests.live.region_power_cut", "--kills", "9", "--seed", "1"]
    done = subprocess.run(
        [*command, "--directory", tmp_path], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "none was lost or doubled" in done.stdout


def test_checker_accepts_either_outcome_of_indeterminate_write() -> None:
    first = notes(f"lead 1 {digest_of([])}", "write a", "done", "saved", "write b")
    for found in (["a"], ["a", "b"]):
        assert judge({1: first, 2: notes(f"lead 2 {digest_of(found)}")})["writes"] == 1


@pytest.mark.parametrize("found", [[], ["b"], ["b", "a"], ["a", "b", "b"], ["a", "b", "c"]])
def test_checker_detects_inconsistent_history(found: list[str]) -> None:
    first = notes(f"lead 1 {digest_of([])}", "write a", "done", "write c", "not", "write b", "done")
    with pytest.raises(AssertionError, match="the leader of term 2 finds"):
        judge({1: first, 2: notes(f"lead 2 {digest_of(found)}")})


def test_checker_detects_state_that_reappears_after_restore() -> None:
    first = notes(
        f"lead 1 {digest_of([])}", "write a", "done", "saved", "write b", "done", "restore", "done"
    )
    assert judge({1: first, 2: notes(f"lead 2 {digest_of(['a'])}")})["restores"] == 1
    with pytest.raises(AssertionError):
        judge({1: first, 2: notes(f"lead 2 {digest_of(['a', 'b'])}")})
