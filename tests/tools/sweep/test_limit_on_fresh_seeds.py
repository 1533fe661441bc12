"""Fresh seeds pass at a limit as often as `sweep --limit` claims. `pytest -s` prints the rates."""

from time import process_time

import pytest

from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.text import limit_table
from swimnomad.tools.sweep.limit.values import parse_range
from swimnomad.tools.sweep.settings import Setting
from swimnomad.tools.sweep.sweep import Sweep

SEEDS = range(1, 10_001)
FRESH_SEEDS = range(20_001, 20_101)
QUESTIONS = {
    "pause": (
        "steps[0].pause.for=1s..30s",
        "cluster: {product: consul, nodes: 8, start: converged}\n"
        "steps: [{at: 2s, pause: {target: node-2, for: 2s}}]\n"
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
        "expect: [delivered: {fraction: 95%, within: 2s}]\n",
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
def test_limit_passes_with_fresh_seeds_as_often_as_it_claims(question, tmp_path):
    argument, text = QUESTIONS[question]
    (path := tmp_path / "question.yaml").write_text(text)
    span = parse_range(argument)
    search = LimitSweep(Sweep(Grid(path, [span.ends]), SEEDS[:1]), span, SEEDS)
    start = process_time()
    runs = len(list(search.run(SerialEngine())))
    seconds = process_time() - start
    (limit,) = limit_table(search).limits
    assert (limit.status, limit.passes_at, limit.pass_rate) == ("limit", "low", 0.95)

    fresh = Sweep(Grid(path, [Setting(span.key, (limit.passing,))]), FRESH_SEEDS)
    passed = sum(result.passed for _, result in fresh.run(SerialEngine()))
    print(
        f"\n{question}: {limit.pass_rate:.0%} claimed at {limit.passing}, after {runs} runs and"
        f" {seconds:.1f} s of CPU time; {passed} of {len(FRESH_SEEDS)} fresh seeds passed"
    )
    assert passed >= limit.pass_rate * len(FRESH_SEEDS)
