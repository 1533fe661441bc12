"""`sweep --limit` chooses its simulator, keeps its workers busy, and says how far it is."""

import pytest

from swimnomad.tools.sweep.grid import Grid, choose_grid
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.search import STRIDE_MAX
from swimnomad.tools.sweep.limit.text import brackets, limit_table
from swimnomad.tools.sweep.limit.values import parse_range
from swimnomad.tools.sweep.sweep import Sweep
from tests.tools.sweep.sweep_support import QueueingEngine
from tests.tools.sweep.test_limit_command import BURST, COUNT

LOAD = """\
cluster: {product: PRODUCT, nodes: NODES, start: converged}
steps: [STEP, broadcast: {rate: 20, for: 30s}]
expect: [{delivered: 99%, within: 3s}]
"""


@pytest.mark.parametrize(
    ("product", "nodes", "step", "backend"),
    [
        ("memberlist", 400, "kill: node-1", "model"),
        ("memberlist", 5, "kill: node-1", "sim"),
        ("memberlist", 400, "skew: {target: node-1, jump: 1s}", "sim"),  # The model refuses it.
        ("mimir", 400, "kill: node-1", "model"),
        ("mimir", 400, "loss: 5%", "sim"),  # On the model, the check would be unknown.
    ],
)
def test_search_uses_the_cheaper_simulator_that_can_decide_it(
    tmp_path, monkeypatch, product, nodes, step, backend
):
    monkeypatch.setattr("swimnomad.scenario.forecast.is_compiled", lambda: True)
    text = LOAD.replace("PRODUCT", product).replace("NODES", str(nodes)).replace("STEP", step)
    (path := tmp_path / "load.yaml").write_text(text)
    ends = [parse_range("steps[1].broadcast.rate=10..100").ends]
    grid, note = choose_grid(path, ends, "auto", search_runs=50)
    assert (grid.on, "--on sim is exact" in note) == (backend, backend == "model")
    assert choose_grid(path, ends, "auto")[0].on == "sim"


@pytest.fixture
def new_search(tmp_path):
    (path := tmp_path / "burst.yaml").write_text(BURST)
    span = parse_range(f"{COUNT}=1..400")
    return lambda: LimitSweep(Sweep(Grid(path, [span.ends]), range(1, 2)), span, range(1, 13))


def test_further_workers_bisect_ahead_without_changing_the_answer(new_search):
    alone, together, engine = new_search(), new_search(), QueueingEngine(3)
    list(alone.run(QueueingEngine(1)))
    tried = {int(name.rpartition("=")[2]) for name, _ in together.run(engine)}
    assert limit_table(together) == limit_table(alone)
    assert sum(engine.busy) > 2.4 * len(engine.busy)
    (question,) = alone.questions
    needed = [int(question.values[position]) for position in question.results]
    assert max(tried) <= max(needed)
    assert len(question.values) > 2 * STRIDE_MAX


def test_search_says_where_the_limit_is_and_how_much_is_left(new_search):
    search = new_search()
    (question,) = search.questions
    assert brackets(search) == "trying the ends of the range"
    steps = [(brackets(search), question.search.runs_left) for _ in search.run(QueueingEngine(1))]
    assert steps[-2] == ("count=20 seems to pass, but not 22", 1)
    assert (brackets(search), search.seconds_left(1)) == ("done", 0)
