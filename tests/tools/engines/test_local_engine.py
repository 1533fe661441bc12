"""The local engine, with one process and with several."""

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
from tests.tools.engines.engine_jobs import fail, process_of, square, write_pid_and_block


@pytest.fixture(scope="module", params=[1, 2])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    with open_engine(request.param) as opened:
        yield opened


def test_results_are_returned_with_their_job_index(engine: Engine) -> None:
    assert dict(engine.run(square, range(20))) == {number: number**2 for number in range(20)}


def test_jobs_are_generated_lazily(engine: Engine) -> None:
    seen: list[int] = []

    def jobs() -> Iterator[int]:
        for number in count():
            assert number <= len(seen) + engine.workers
            yield number

    with closing(engine.run(square, jobs())) as answers:
        for _, answer in islice(answers, 10):
            seen.append(answer)
    assert len(seen) == 10


def test_job_errors_propagate_to_the_caller(engine: Engine) -> None:
    with pytest.raises(ConfigError, match="nodes: found 0"):
        list(engine.run(fail, ["", "refused"]))
    with pytest.raises(SwimnomadError, match="1 and 2"):
        list(engine.run(fail, ["awkward"]))
    with pytest.raises(JobCrashed, match="ZeroDivisionError: a mistake of ours") as caught:
        list(engine.run(fail, ["", "crashed"]))
    assert caught.value.number == 1
    assert list(engine.run(square, [3])) == [(0, 9)], "the engine must remain usable"


def test_workers_are_reused_replaced_after_a_crash_and_exit_with_the_engine() -> None:
    with open_engine(2) as engine:
        used = {pid for _ in range(2) for _, pid in engine.run(process_of, range(8))}
        assert len(used) <= 2
        assert os.getpid() not in used
        with pytest.raises(WorkerDied, match="status -9") as caught:
            list(engine.run(fail, ["", "killed"]))
        assert caught.value.number == 1
        with pytest.raises(JobCrashed, match="pickle"):
            list(engine.run(fail, ["unsendable"]))
        used |= {pid for _, pid in engine.run(process_of, [0])}
    assert not any(map(psutil.pid_exists, used))


def test_ctrl_c_terminates_running_jobs(tmp_path: Path) -> None:
    with open_engine(2) as engine:
        answers = engine.run(write_pid_and_block, [tmp_path, tmp_path])
        threading.Thread(target=interrupt_when_started, args=(tmp_path, 2)).start()
        with pytest.raises(KeyboardInterrupt):
            next(answers)
        pids = [int(path.name) for path in tmp_path.iterdir()]
        assert len(pids) == 2
        assert not any(map(psutil.pid_exists, pids))


def interrupt_when_started(folder: Path, workers: int) -> None:
    """Send SIGINT once this many workers have written their PID files."""
    while len(list(folder.iterdir())) < workers:
        threading.Event().wait(0.01)
    os.kill(os.getpid(), signal.SIGINT)


def test_in_order_sorts_results_by_job_index() -> None:
    def answers() -> Generator[tuple[int, str]]:
        yield from [(1, "b"), (2, "c"), (0, "a"), (3, "d")]

    assert list(in_order(answers())) == ["a", "b", "c", "d"]


def test_core_count_is_positive() -> None:
    assert core_count() >= 1
