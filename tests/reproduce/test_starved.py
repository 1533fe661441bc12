"""CPU starvation experiment: classification of failure events, and simulated runs."""

import pytest

from reproduce.starved import simulate, table
from reproduce.starved_cases import Case, Counter, Outcome


def test_failure_events_are_classified_by_starved_reporter_and_subject() -> None:
    case = Case(2, 0.001)
    counter = Counter(case, frozenset({1, 2}), 10.0)
    for now, reporter, about in ((12, 5, 1), (14, 2, 1), (18, 5, 2), (20, 1, 7), (21, 5, 7)):
        counter.note(now, reporter, about)
    assert counter.outcome() == Outcome(case, 3, 2, 1, 5.0)


def test_table_shows_real_and_simulated_runs_side_by_side() -> None:
    case = Case(8, 0.02, rivals=16)
    assert case.own_share == pytest.approx(0.02 / 17)
    simulated = [Outcome(case, 1000, 1, 0, 12.0), Outcome(case, 1500, 2, 0, None)]
    *_, row = table([Outcome(case, 1200, 0, 0, None)], [simulated])
    assert row == "| 8 | 2 % with 16 rivals | 1,200 | 1,250 | never | 12 s | 0 | 1.5 | 0 | 0.0 |"


@pytest.mark.parametrize(
    ("case", "fails"),
    [(Case(2, 0.001), True), (Case(2, 0.05), False), (Case(2, stop=20.0, go=1.0), True)],
)
def test_simulated_members_fail_when_starved_of_cpu(case: Case, fails: bool) -> None:
    outcome = simulate(case, size=12, length=40.0)
    assert (outcome.about_starved > 0) is fails
    assert outcome.by_healthy == 0
