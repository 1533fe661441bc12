"""A short statistical comparison with and without `skip-idle`."""

import pytest

from reproduce.skip_idle import MEASURES, SCENARIOS, p_value, run_seeds


def test_p_value_distinguishes_shifted_from_equal_samples():
    counts = [0, 0, 1, 1, 1, 2] * 10
    assert p_value(counts, counts) == 1
    assert p_value(counts, [count + 1 for count in counts]) < 0.001


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario_skips_time_and_detects_a_crash(name):
    (result,) = run_seeds(name, range(1, 2), skip_idle=True)
    assert result.skipped.seconds > result.cluster_seconds / 2
    assert result.detection.count


@pytest.mark.slow
def test_skipping_does_not_change_detection_times_or_flaps():
    full = run_seeds("pause", range(1, 16), skip_idle=False)
    fast = run_seeds("pause", range(16, 31), skip_idle=True)
    for measure in MEASURES.values():
        assert p_value([*map(measure, full)], [*map(measure, fast)]) > 0.01
