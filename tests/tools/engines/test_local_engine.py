"""Jobs on the processors of this machine."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Generator, Iterator
from contextlib import closing
from itertools import count, islice
from pathlib import Path

import psutil
import pytest

from swimnomad.errors import ConfigError, SwimnomadError
from swimnomad.tools.engines import (
    Engine,
    JobCrashed,
    WorkerDied,
    core_count,
    in_order,
    open_engine,
)
from tests.tools.engines.engine_jobs import fail, note_and_stay, process_of, square


@pytest.fixture(scope="module", params=[1, 2])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    with open_engine(request.param) as opened:
        yield opened


def test_every_job_is_answered_under_its_number(engine: Engine) -> None:
    assert dict(engine.run(square, range(20))) == {number: number**2 for number in range(20)}


def test_jobs_are_made_when_their_turn_comes_and_may_depend_on_answers(engine: Engine) -> None:
    seen: list[int] = []

    def jobs() -> Iterator[int]:
        for number in count():
            assert number <= len(seen) + engine.workers
            yield number

    with closing(engine.run(square, jobs())) as answers:
        for _, answer in islice(answers, 10):
            seen.append(answer)
    assert len(seen) == 10


def test_what_stops_a_job_reaches_the_caller(engine: Engine) -> None:
    with pytest.raises(ConfigError, match="nodes: found 0"):
        list(engine.run(fail, ["", "refused"]))
    with pytest.raises(SwimnomadError, match="1 and 2"):
        list(engine.run(fail, ["awkward"]))
    with pytest.raises(JobCrashed, match="ZeroDivisionError: a mistake of ours") as caught:
        list(engine.run(fail, ["", "crashed"]))
    assert caught.value.number == 1
    assert list(engine.run(square, [3])) == [(0, 9)], "the engine goes on"


def test_a_process_that_dies_and_an_answer_that_cannot_travel_are_named() -> None:
    with open_engine(2) as engine:
        with pytest.raises(WorkerDied, match="status -9") as caught:
            list(engine.run(fail, ["", "killed"]))
        assert caught.value.number == 1
        with pytest.raises(JobCrashed, match="pickle"):
            list(engine.run(fail, ["unsendable"]))


def test_processes_are_kept_between_runs_and_end_with_the_engine() -> None:
    with open_engine(2) as engine:
        used = {pid for _ in range(2) for _, pid in engine.run(process_of, range(8))}
        assert len(used) <= 2
        assert os.getpid() not in used
    assert not any(map(psutil.pid_exists, used))


def test_ctrl_c_ends_what_runs(tmp_path: Path) -> None:
    with open_engine(2) as engine:
        answers = engine.run(note_and_stay, [tmp_path, tmp_path])
        threading.Thread(target=interrupt_once_begun, args=(tmp_path, 2)).start()
        with pytest.raises(KeyboardInterrupt):
            next(answers)
        pids = [int(path.name) for path in tmp_path.iterdir()]
        assert len(pids) == 2
        assert not any(map(psutil.pid_exists, pids))


def interrupt_once_begun(folder: Path, workers: int) -> None:
    """Press Ctrl-C as soon as so many workers have left their numbers."""
    while len(list(folder.iterdir())) < workers:
        threading.Event().wait(0.01)
    os.kill(os.getpid(), signal.SIGINT)


def test_answers_can_be_had_in_the_order_of_the_jobs() -> None:
    def answers() -> Generator[tuple[int, str]]:
        yield from [(1, "b"), (2, "c"), (0, "a"), (3, "d")]

    assert list(in_order(answers())) == ["a", "b", "c", "d"]


def test_there_is_a_core() -> None:
    assert core_count() >= 1
