"""What a summary of many runs says about worst cases, ties and faults that never end."""

from pathlib import Path

import pytest

from swimnomad.tools.batch.statistics import has_longer_tail
from swimnomad.tools.sweep.conclusion import BY_CHANCE
from tests.cli.cli_support import CommandLine
from tests.tools.sweep.test_conclusion import GC_PAUSE, conclusion_of, outcomes_of, run, table_of

LASTING_LOSS = """
cluster: {nodes: 8, start: converged, overrides: {stream_pings: false}}
steps: [{at: 1s, loss: {target: '*', rate: 45%}}]
duration: 40s
"""


@pytest.fixture(autouse=True)
def swimnomad(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    Path("gc.yaml").write_text(GC_PAUSE)
    return CommandLine(capsys, monkeypatch)


@pytest.mark.parametrize(("slow_runs", "may_be_chance"), [(1, True), (8, False)])
def test_conclusion_says_that_only_the_worst_runs_differ(slow_runs, may_be_chance):
    usual = [run(last=7.0)] * 40
    table = outcomes_of(usual, usual[slow_runs:] + [run(last=14.0)] * slow_runs).table()
    assert conclusion_of(table)[0] == (
        "Only the worst runs differ: with #2, a crash was detected after 7 s in the median run, and"
        " 14 s in the worst; with #1, a crash was detected after 7 s in the median run, and 7 s in"
        " the worst."
    )
    assert (BY_CHANCE in table.conclusion) == may_be_chance


@pytest.mark.parametrize(("above", "is_longer"), [(0, False), (5, False), (6, True)])
def test_tail_is_longer_if_six_of_many_runs_exceed_all_others(above, is_longer):
    assert has_longer_tail([1.0] * (100 - above) + [2.0] * above, [1.0] * 100) == is_longer


def test_tied_combinations_are_quoted_with_the_figures_of_their_rows():
    first, *_ = conclusion_of(table_of(run(last=5.1), run(last=5.4), run(last=9.0)))
    assert "#1 and #2, where a crash was detected after 5.1 s to 5.4 s in the median" in first


def test_every_time_of_many_runs_has_its_worst_run(swimnomad):
    out = swimnomad("run", "kill-one", "--seeds", "1..5", "--jobs", "1").out
    medians = [line for line in out.splitlines() if ": " in line and "the median run" in line]
    assert medians
    assert all("in the worst (seed " in line for line in medians)
    assert out.count("\n  worst ") == out.count("\n  p50 ") == 2


def test_fault_that_never_ends_is_ranked_by_flaps(swimnomad):
    Path("loss.yaml").write_text(LASTING_LOSS)
    setting = "cluster.overrides.suspicion_mult=1,6"
    options = "--set", setting, "--seeds", "1..4", "--jobs", "1"
    out = swimnomad("sweep", "loss.yaml", *options).out
    assert "converge" not in out
    assert "false positives" in next(line for line in out.splitlines() if " rank " in line)
    table = swimnomad("sweep", "loss.yaml", *options, "--json", "-").json()
    assert [one["worse_in"] for one in table["combinations"]] == ["healthy_flaps", None]


def test_table_that_is_too_wide_keeps_its_words_whole(swimnomad):
    names = "suspicion_max_timeout_mult", "awareness_max_multiplier", "indirect_checks"
    names += "retransmit_mult", "suspicion_mult"
    settings = [word for name in names for word in ("--set", f"cluster.overrides.{name}=3,4")]
    out = swimnomad("sweep", "kill-one", *settings, "--seeds", "1..1", "--jobs", "1").out
    assert any(line.split()[:5] == list(names) for line in out.splitlines())
