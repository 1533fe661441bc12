"""Background steps and concurrent coroutines in virtual time."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.protocol.cluster_events import LifeChanged, RunEvent
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm, VirtualTasks
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.sim.world import World

SCENARIO = """
cluster: {{nodes: 5, start: converged}}
steps:
  - {{at: 1s, leave: node-2, background: {background}}}
  - {{at: 1.5s, kill: node-3, id: crash}}
expect:
  - {{detected: , within: 60s, of: crash}}
"""


class Lives:
    """Records when nodes are killed."""

    def __init__(self) -> None:
        self.killed: list[float] = []

    def __call__(self, event: RunEvent) -> None:
        if isinstance(event, LifeChanged) and event.life == "killed":
            self.killed.append(event.time)


@pytest.mark.parametrize("background", [True, False])
def test_next_step_waits_only_for_foreground_steps(background: bool) -> None:
    scenario = load_text(SCENARIO.format(background=str(background).lower()))
    assert load_text(to_yaml(scenario)) == scenario
    lives = Lives()
    result = run_scenario(scenario, 1, RunOptions(watched_by=lives))
    assert result.passed, result.checks
    (killed,) = lives.killed
    assert killed == pytest.approx(1.5) if background else killed > 1.6
    assert run_scenario(scenario, 1).journal_sha256 == result.journal_sha256


@pytest.mark.parametrize(
    "step",
    [
        "{kill: node-1, background: true}",
        "{repeat: {times: 2, steps: [{leave: node-1, background: true}]}}",
    ],
)
def test_only_steps_with_a_duration_can_run_in_the_background(step: str) -> None:
    with pytest.raises(ConfigError, match="only on steps that take time, and not inside a loop"):
        load_text(f"cluster: {{nodes: 3}}\nsteps: [{step}]\nexpect: [converged]")


def test_outcome_does_not_depend_on_the_simulation_step_size() -> None:
    def event_order(portions: list[float]) -> list[tuple[float, str]]:
        world, order = World(1), list[tuple[float, str]]()
        schedule, tasks = world.schedule, VirtualTasks(world)
        flags: set[str] = set()
        for time in (1.0, 2.0, 3.0, 3.0):
            schedule.at(time, lambda: order.append((schedule.now, "event")))
        schedule.at(2.0, flags.add, "ready")

        async def wait_for_time(name: str, time: float) -> None:
            await VirtualAlarm().wait(time)
            order.append((schedule.now, name))

        async def wait_for_flag() -> None:
            await VirtualAlarm().wait(9.0, lambda: not flags)
            order.append((schedule.now, "flag"))

        tasks.start(wait_for_time("late", 3.0))
        tasks.start(wait_for_time("early", 1.0))
        tasks.start(wait_for_flag())
        for portion in portions:
            assert tasks.advance(portion)
        assert schedule.now == 5.0
        return order

    whole = event_order([5.0])
    assert whole == [
        (1.0, "event"),
        (1.0, "early"),
        (2.0, "event"),
        (2.0, "flag"),
        (3.0, "event"),
        (3.0, "event"),
        (3.0, "late"),
    ]
    assert event_order([0.5, 1.0, 1.0, 2.0, 2.9, 3.0, 5.0]) == whole
