"""`sweep --limit` against a full grid of the same values. `pytest -s` prints the comparison."""

from __future__ import annotations

import pytest

from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.sweep.grid import Grid, Setting
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.text import limit_table
from swimnomad.tools.sweep.limit.values import parse_range
from swimnomad.tools.sweep.sweep import Sweep

SEEDS = range(1, 21)
GRID_SEEDS = range(101, 121)
"""Other seeds than those of the search, so that the grid is an independent judge."""
QUESTIONS = {
    "pause": (
        "steps[0].pause.for=1s..60s",
        "cluster: {nodes: 5, start: converged}\n"
        "steps: [pause: {target: node-2, for: 2s}]\n"
        "expect: [flaps: 0]\n",
    ),
    "pool": (
        "cluster.nodes=2..40",
        "cluster: {nodes: 5}\nduration: 2s\nexpect: [{queues: {broadcasts: 10}, at: 2s}]\n",
    ),
    "loss": (
        "steps[0].loss.rate=1%..90%",
        "cluster: {nodes: 5, product: serf, start: converged}\n"
        "steps: [loss: {rate: 5%, for: 10s}, broadcast: 20]\n"
        "expect: [delivered: {within: 2s}]\n",
    ),
    "updates": (
        "steps[0].broadcast.rate=0.5..12",
        "cluster: {nodes: 3, product: memberlist, start: converged}\n"
        "steps: [broadcast: {rate: 2, size: 1000B, for: 20s}]\n"
        "expect: [stable-queues: ]\n",
    ),
    "replacements": (
        "steps[0].replace.rate=0.2..4",
        "cluster: {nodes: 8, product: serf, start: converged}\n"
        "steps: [replace: {target: '*', rate: 0.3, for: 5s}]\n"
        "expect: [queues: {intents: 3}]\n",
    ),
}


@pytest.mark.long
@pytest.mark.parametrize("question", QUESTIONS)
def test_limit_agrees_with_a_grid_in_a_fifth_of_its_runs(question, tmp_path):
    argument, text = QUESTIONS[question]
    (path := tmp_path / "question.yaml").write_text(text)
    span = parse_range(argument)
    search = LimitSweep(Sweep(Grid(path, [span.ends]), SEEDS), span)
    runs = len(list(search.run(SerialEngine())))
    (limit,) = limit_table(search).limits
    assert (limit.status, limit.passes_at) == ("limit", "low")

    values = search.questions[0].values
    grid = Sweep(Grid(path, [Setting(span.key, tuple(values))]), GRID_SEEDS)
    assert len(list(grid.run(SerialEngine()))) == grid.total
    rates = [one.passed.value for one in grid.outcomes.table().combinations]
    # The grid's limit is the split of its values that the fewest runs contradict.
    split = max(range(len(values) + 1), key=lambda count: sum(rates[:count]) - count / 2)
    passing, failing = values.index(limit.passing), values.index(limit.failing)
    print(
        f"\n{question}: {limit.passing} to {limit.failing} in {runs} runs;"
        f" grid: {values[split - 1]} to {values[split]} in {grid.total} runs,"
        f" and {rates[passing]:.0%} and {rates[failing]:.0%} pass at the ends of the interval"
    )
    assert passing < split <= failing
    assert rates[passing] > 0.5 > rates[failing]
    assert 5 * runs <= grid.total
