"""The storms are measured in the same way on Serf and on the model."""

import pytest

from tests.interop.oracle.runs import Run
from tests.interop.oracle.storms import model_figures, serf_figures, storms


def test_drain_time_counts_from_the_storm_and_a_full_queue_is_reported():
    _, experiment = storms(20)["leave"]
    depths = [(9, 0, 0)] * 10 + [(3, 1, 0), (0, 1, 0), (1, 1, 0), (0, 1, 0)]
    figures = serf_figures(experiment, Run(100, 0, 0, {}, None, depths=depths))
    assert figures["packets per member"] == 5
    assert (figures["broadcasts: peak"], figures["broadcasts: not drained (% of runs)"]) == (3, 0)
    assert figures["broadcasts: drained (s)"] == pytest.approx(0.3)
    assert figures["intents: not drained (% of runs)"] == 100


@pytest.mark.slow
@pytest.mark.parametrize("name", storms(40))
def test_storm_lasts_until_the_models_queues_have_drained(name):
    figures = model_figures(storms(40)[name][1], seed=1)
    assert figures["broadcasts: peak"] > 1
    assert not any(value for figure, value in figures.items() if "not drained" in figure)
