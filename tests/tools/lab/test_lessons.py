"""Lessons without a browser: pause points and accuracy of the text."""

import pytest

from swimnomad.tools.lab.lesson_progress import OVERDUE
from swimnomad.tools.lab.lessons import find_lesson, lessons
from swimnomad.tools.lab.settings import ChangedSettings, plain_scenario
from swimnomad.tools.lab.sim_session import SimSession
from swimnomad.tools.report.record import LeadsLine


async def start(name: str) -> SimSession:
    session = SimSession(plain_scenario(3, None, "sim"), 1)
    await session.start(find_lesson(name))
    return session


def position(session: SimSession):
    return session.describe_lesson()["position"]


async def go_to(session: SimSession, number: int, portion: float = 100.0) -> float:
    """Continue to a step, counted from 1 as on the page, and return its simulated time."""
    while position(session)["step"] + 1 < number:
        before, deadline = position(session)["step"], session.stage.now + 100
        await session.continue_lesson()
        while not session.is_paused:
            assert session.stage.now < deadline, f"step {before + 2} is never reached"
            await session.step(portion)
        assert position(session)["step"] == before + 1
        assert position(session)["is_at_step"]
    return session.stage.now


def leader(session: SimSession) -> int | None:
    return [line.node for line in session.stage.lines if isinstance(line, LeadsLine)][-1]


def test_there_are_five_lessons_and_every_step_highlights_something() -> None:
    names = ["crash", "refuted", "lifeguard", "partition", "leader"]
    assert [(lesson.number, lesson.name) for lesson in lessons()] == list(enumerate(names, 1))
    assert all(step.highlight for lesson in lessons() for step in lesson.steps)


async def test_crash_lesson() -> None:
    session = await start("crash")
    assert session.is_paused
    await go_to(session, 2)
    assert not (await session.node("node-1")).suspicions
    await go_to(session, 4)
    assert [one.name for one in (await session.node("node-2")).suspicions] == ["node-5"]
    await go_to(session, 5)
    assert sum(session.stage.facts.detection.delay_counts.values()) == 4
    await go_to(session, 7)
    assert (await session.node("node-1")).table[4].incarnation == 2
    assert session.revision == 0  # the restart is part of the lesson


async def test_refutation_lesson() -> None:
    session = await start("refuted")
    await go_to(session, 2)
    details = await session.node("node-1")
    assert (details.suspicions[0].name, details.table[2].incarnation) == ("node-3", 1)
    await go_to(session, 3)
    assert (await session.node("node-1")).table[2].incarnation == 2
    assert session.stage.facts.failures.close_calls.count > 0
    assert session.describe_summary()["flaps"] == 0
    await go_to(session, 6)
    assert session.describe_summary()["flaps"] == 1


@pytest.mark.slow
async def test_lifeguard_lesson() -> None:
    session = await start("lifeguard")
    await go_to(session, 2)
    assert (await session.node("node-20")).health > 0
    assert await go_to(session, 4) == 40
    assert session.stage.facts.failures.close_calls.count > 0
    assert session.describe_summary()["flaps"] == 0
    await go_to(session, 5)
    assert list(session.stage.facts.lists.views["node-20"].values()).count("failed") > 1
    assert session.describe_summary()["flaps"] > 1
    await session.previous_lesson_step()
    assert session.stage.scenario.cluster.overrides == {}
    assert position(session)["request"] == "settings"


async def test_partition_lesson() -> None:
    session = await start("partition")

    def failed_pairs() -> int:
        views = session.stage.facts.lists.views.values()
        return sum(list(view.values()).count("failed") for view in views)

    await go_to(session, 2)
    assert (failed_pairs(), [len(side) for side in session.stage.cuts().groups]) == (0, [3, 7])
    await go_to(session, 3)
    assert 21 <= failed_pairs() < 42
    for step in (4, 5):
        await go_to(session, step)
        assert failed_pairs() == 42
    await go_to(session, 6)
    assert failed_pairs() == 0


@pytest.mark.slow
async def test_leader_lesson() -> None:
    session = await start("leader")
    await go_to(session, 2)
    assert leader(session) == 0
    killed = await go_to(session, 3)
    assert session.stage.facts.nodes.lives["node-1"] == "killed"
    assert await go_to(session, 4) < killed + 2
    assert leader(session) == 4
    assert not (await session.node("node-2")).suspicions
    await go_to(session, 5)
    assert len(session.stage.facts.nodes.running) == 5
    await go_to(session, 7)
    assert leader(session) is None
    await go_to(session, 8)
    assert len(session.stage.facts.nodes.running) == 3


async def test_pause_time_is_independent_of_speed() -> None:
    times = {await go_to(await start("crash"), 4, portion) for portion in (0.013, 0.05, 100.0)}
    assert len(times) == 1


@pytest.mark.parametrize("name", [lesson.name for lesson in lessons()])
async def test_no_fault_precedes_the_first_step(name: str) -> None:
    session = await start(name)
    await session.go_to(0.0, redo=False)  # This runs everything that is due at 0 s.
    assert session.stage.actions == []


@pytest.mark.parametrize(
    "action", [{"pause": "node-1"}, {"restart": "node-1"}, {"restart": ["node-1", "node-5"]}]
)
async def test_other_action_than_the_requested_one_puts_the_lesson_on_hold(action) -> None:
    session = await start("crash")
    asked = await go_to(session, 6)
    await session.do(action)
    assert session.is_paused
    assert session.revision > 0
    assert position(session)["is_on_hold"]
    await session.continue_lesson()
    assert (position(session)["notice"], session.stage.now) == ("", asked)
    await session.do({"restart": "node-5"})
    assert not session.is_paused


async def test_rewind_and_redo_end_and_renew_the_hold() -> None:
    session = await start("partition")
    await go_to(session, 2)
    await session.step(1.0)
    await session.do({"heal": None})
    await session.go_to(2.5, redo=False)
    assert not position(session)["is_on_hold"]
    await session.go_to(2.5, redo=True)
    await session.step(100.0)
    assert (position(session)["step"], position(session)["is_on_hold"]) == (1, True)


async def test_redo_of_the_requested_action_continues_the_lesson() -> None:
    session = await start("crash")
    asked = await go_to(session, 6)
    await session.step(1.0)
    await session.do({"restart": "node-5"})
    await session.go_to(asked, redo=True)
    await session.step(100.0)
    assert (position(session)["step"], position(session)["notice"]) == (6, "")


async def test_other_settings_put_the_lesson_on_hold_until_they_are_restored() -> None:
    session = await start("crash")
    await go_to(session, 2)
    await session.change(ChangedSettings(seed=4))
    assert position(session)["notice"] == "The lesson needs `seed` 3."
    await session.change(ChangedSettings(seed=3))
    await go_to(session, 7)


@pytest.mark.slow
async def test_lesson_stops_waiting_for_a_step_that_cannot_come() -> None:
    session = await start("lifeguard")
    await go_to(session, 4)
    await session.step(60.0)  # The scenario heals node-20 in this time.
    await session.continue_lesson()
    await session.step(100.0)
    assert session.is_paused
    assert (position(session)["step"], position(session)["notice"]) == (3, OVERDUE)
    await session.continue_lesson()
    assert await go_to(session, 5) == 40


async def test_last_step_allows_any_action() -> None:
    session = await start("crash")
    await go_to(session, 7)
    await session.do({"kill": "node-1"})
    assert position(session)["notice"] == ""


async def test_back_returns_to_the_previous_step_and_undoes_its_action() -> None:
    session = await start("crash")
    asked = await go_to(session, 6)
    end = await go_to(session, 7)
    await session.previous_lesson_step()
    assert (session.stage.now, position(session)["request"]) == (asked, "restart")
    assert session.stage.facts.nodes.lives["node-5"] == "killed"
    assert await go_to(session, 7) == end


@pytest.mark.parametrize(("time", "step"), [(0.0, 0), (2.5, 2)])
async def test_rewind_restores_the_lesson_step(time: float, step: int) -> None:
    session = await start("crash")
    end = await go_to(session, 7)
    await session.go_to(time, redo=False)
    assert position(session)["step"] == step
    assert await go_to(session, 7) == end


async def test_reset_restarts_the_lesson_and_free_play_leaves_it() -> None:
    session = await start("crash")
    await go_to(session, 3)
    await session.reset()
    assert (position(session)["step"], session.stage.now, session.is_paused) == (0, 0, True)
    await session.start(None)
    assert (position(session), len(session.stage.facts.nodes.lives)) == (None, 3)
