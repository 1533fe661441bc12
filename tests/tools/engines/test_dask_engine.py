"""The Dask engine: results, worker failures and version checks."""

import asyncio
import pickle
import socket
import sys
import threading
import time
from contextlib import closing
from functools import partial
from itertools import repeat
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swimnomad import __version__
from swimnomad.errors import ConfigError, OperationError, UsageError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.results.result import Result
from swimnomad.tools.batch.many import Job
from swimnomad.tools.engines import (
    JobCrashed,
    WorkerDied,
    dask_connection,
    dask_engine,
    open_engine,
)
from swimnomad.tools.engines.dask_connection import check_code, check_versions, scheduler_address
from swimnomad.tools.engines.dask_worker import do_piece, program_code, stop_run
from tests.cli.cli_support import CommandLine
from tests.tools.engines.dask_cluster import HOST, DaskCluster, dask_cluster
from tests.tools.engines.engine_jobs import (
    die_or_square,
    fail,
    slow_process_of,
    square,
    write_pid_and_block,
)
from tests.tools.engines.fatal_run import run_or_die_once
from tests.tools.engines.test_local_engine import interrupt_when_started

SCENARIO = "cluster: {nodes: 3}\nexpect: [{invariants: , always: true}]\n"


def without_times(results: list[Result]) -> list[Result]:
    """Return the results with their wall time set to zero."""
    return [msgspec.structs.replace(one, wall_seconds=0.0) for one in results]


@pytest.mark.live
@pytest.mark.real_clock
def test_cluster_results_match_local_results_despite_a_worker_crash(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The checks share one test because a cluster takes seconds to start."""
    with dask_cluster(tmp_path, workers=2, deaths_max=3) as cluster:
        errors_and_interrupts_reach_the_caller(cluster, tmp_path)
        results_survive_a_worker_crash(cluster, tmp_path)
        journals_and_records_are_returned(cluster, tmp_path, CommandLine(capsys, monkeypatch))
        limit_matches_the_local_one(cluster, tmp_path, CommandLine(capsys, monkeypatch))


def errors_and_interrupts_reach_the_caller(cluster: DaskCluster, tmp_path: Path) -> None:
    started = tmp_path / "started"
    started.mkdir()
    with open_engine(cluster=cluster.address) as engine:
        assert dict(engine.run(square, range(300))) == {n: n * n for n in range(300)}
        with pytest.raises(ConfigError, match="nodes: found 0"):
            list(engine.run(fail, ["", "refused"]))
        with pytest.raises(JobCrashed, match="ZeroDivisionError: a mistake of ours") as caught:
            list(engine.run(fail, ["", "crashed"]))
        assert caught.value.number == 1
        threading.Thread(target=interrupt_when_started, args=(started, 1)).start()
        with pytest.raises(KeyboardInterrupt):
            next(engine.run(write_pid_and_block, [started, started]))
        assert list(engine.run(square, [3])) == [(0, 9)], "interrupted jobs must be cancelled"


def results_survive_a_worker_crash(cluster: DaskCluster, tmp_path: Path) -> None:
    scenario = load_text(SCENARIO)
    jobs = [Job(scenario, seed) for seed in range(1, 13)]
    found = []
    for address in (cluster.address, None):
        with open_engine(1, address) as engine:
            work = partial(run_or_die_once, tmp_path / "died")
            answers = sorted(engine.run(work, jobs), key=lambda answer: answer[0])
            found.append(without_times([result for _, result in answers]))
    assert found[0] == found[1]
    assert len(found[0]) == len(jobs)
    assert sorted(worker.poll() or 0 for worker in cluster.workers) == [-9, 0]


def journals_and_records_are_returned(
    cluster: DaskCluster, tmp_path: Path, swimnomad: CommandLine
) -> None:
    (tmp_path / "three.yaml").write_text(SCENARIO)
    there, here = tmp_path / "there", tmp_path / "here"
    for folder, where in ((there, ["--cluster", cluster.address]), (here, ["--jobs", "1"])):
        words = [str(tmp_path / "three.yaml"), "--seeds", "1..2", "--report", str(folder)]
        assert swimnomad("run", *words, *where).status == 0
        assert swimnomad("run", words[0], "--journal", str(folder / "one"), *where[:2]).status == 0
    for name in ("one", "seed-1/journal", "seed-2/journal"):
        assert (there / name).read_bytes() == (here / name).read_bytes()
    pages = {str(path.relative_to(here)) for path in here.rglob("*")}
    assert {str(path.relative_to(there)) for path in there.rglob("*")} == pages


def limit_matches_the_local_one(
    cluster: DaskCluster, tmp_path: Path, swimnomad: CommandLine
) -> None:
    path = tmp_path / "pause.yaml"
    path.write_text(
        "cluster: {nodes: 3, start: converged}\n"
        "steps: [pause: {target: node-2, for: 2s}]\nexpect: [flaps: 0]\n"
    )
    words = ("sweep", str(path), "--limit", "steps[0].pause.for=1s..30s", "--json", "-")
    there = swimnomad(*words, "--cluster", cluster.address, "--cache-dir", str(tmp_path / "dask"))
    here = swimnomad(*words, "--jobs", "1", "--cache-dir", str(tmp_path / "local"))
    assert there.status == here.status == 0
    assert there.out == here.out


@pytest.mark.live
@pytest.mark.real_clock
def test_crashing_job_and_cluster_without_workers_are_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dask_engine, "CHECK_INTERVAL", 0.05)
    messages: list[str] = []
    with dask_cluster(tmp_path, workers=2, deaths_max=0) as cluster:
        with open_engine(cluster=cluster.address, notify=messages.append) as engine:
            with pytest.raises(WorkerDied, match="crashed 1 worker in a row") as caught:
                list(engine.run(die_or_square, range(20)))
            assert caught.value.number == 7
            # Shorten the timeout only now, because the second worker may still be starting when the
            # first one crashes.
            monkeypatch.setattr(dask_engine, "WORKERS_TIMEOUT", 0.1)
            monkeypatch.setattr(dask_connection, "WORKERS_TIMEOUT", 0.1)
            with pytest.raises(OperationError, match="has had no workers"):
                list(engine.run(square, range(2)))
        assert "lost all its workers" in messages[-1]
        with (
            pytest.raises(OperationError, match="has had no workers"),
            open_engine(cluster=cluster.address, notify=messages.append),
        ):
            pass
        assert "has no workers yet" in messages[-1]


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize("seconds", [0.05, 3.0], ids=["short jobs", "long jobs"])
def test_adaptive_cluster_scales_up_from_zero(tmp_path, seconds):
    """Act as `distributed.Adaptive` does: start the workers that the scheduler asks for."""
    from distributed import Client

    finished = threading.Event()

    def adapt():
        with Client(cluster.address, set_as_default=False) as client:
            while not finished.wait(0.2):
                target = min(client.sync(client.scheduler.adaptive_target), 3)
                while len(cluster.workers) < target:
                    cluster.add_worker()

    processes, deadline = set(), time.monotonic() + 120
    with dask_cluster(tmp_path, workers=0, deaths_max=3) as cluster:
        adapter = threading.Thread(target=adapt)
        adapter.start()
        try:
            with (
                open_engine(cluster=cluster.address) as engine,
                closing(engine.run(slow_process_of, repeat(seconds))) as answers,
            ):
                while len(processes) < 3 and time.monotonic() < deadline:
                    processes.add(next(answers)[1])
        finally:
            finished.set()
            adapter.join()
    assert len(processes) == 3


def test_unresponsive_or_closed_scheduler_port_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dask_connection, "CONNECT_TIMEOUT", 0.2)
    with socket.create_server((HOST, 0)) as mute:
        address = f"{HOST}:{mute.getsockname()[1]}"
        with (
            pytest.raises(OperationError, match="is not a Dask scheduler"),
            open_engine(cluster=address),
        ):
            pass
    with (
        pytest.raises(OperationError, match=f"scheduler at tcp://{address}: connection refused"),
        open_engine(cluster=address),
    ):
        pass


@pytest.mark.parametrize("text", ["", "scheduler", "http://one:8786", "tcp://one:0", "a b:1"])
def test_invalid_scheduler_address_is_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="expected a Dask scheduler address"):
        scheduler_address(text)


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["--cluster", "scheduler"], ["--cluster", "'scheduler'", "tcp://HOST:PORT"]),
        (["--cluster", "one:8786", "--jobs", "3"], ["--jobs and --cluster"]),
        (["--cluster", "one:8786", "--on", "live"], ["--cluster requires the sim or model"]),
    ],
)
def test_incompatible_options_are_rejected(
    words: list[str],
    named: list[str],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    swimnomad = CommandLine(capsys, monkeypatch)
    swimnomad("run", "kill-one", "--seeds", "1..3", *words).assert_usage_error(*named)


def test_missing_dask_error_names_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "distributed", None)
    with (
        pytest.raises(UsageError, match=r"pip install '\.\[cluster\]' in a clone"),
        open_engine(cluster=f"{HOST}:8786"),
    ):
        pass


def test_address_scheme_is_optional() -> None:
    assert scheduler_address("one:8786") == "tcp://one:8786"
    assert scheduler_address("tls://[::1]:8786") == "tls://[::1]:8786"


@pytest.mark.parametrize(
    ("changed", "text"),
    [
        ({"swimnomad": None}, "worker tcp://one:1: swimnomad is not installed"),
        ({"swimnomad": "0.0.9"}, f"has swimnomad 0.0.9, but this machine has {__version__}"),
        ({"python": "3.12.1.final.0"}, "has python 3.12, but this machine has 3.11; versions"),
    ],
)
def test_version_mismatch_is_reported(changed: dict[str, Any], text: str) -> None:
    ours = {"python": "3.11.7.final.0", "swimnomad": __version__, "distributed": "1"}
    same, other = {"packages": ours}, {"packages": ours | changed}
    check_versions({"client": same, "scheduler": same, "workers": {"tcp://one:1": same}})
    with pytest.raises(UsageError, match=text):
        check_versions({"client": same, "scheduler": same, "workers": {"tcp://one:1": other}})


def test_batch_is_skipped_after_its_run_is_stopped() -> None:
    asyncio.run(stop_run("late"))
    assert do_piece("late", program_code(), b"not read") == b""


def test_code_mismatch_within_a_version_is_reported() -> None:
    check_code({"tcp://one:1": program_code()})
    with pytest.raises(
        UsageError, match="on worker tcp://one:1 of the Dask cluster is code 0, but"
    ):
        check_code({"tcp://one:1": "code 0"})
    with pytest.raises(UsageError, match=r"is incomplete \(No module"):
        check_code(
            {"tcp://one:1": ModuleNotFoundError("No module named 'swimnomad.tools.engines'")}
        )


def test_worker_with_different_code_does_not_unpickle_jobs() -> None:
    done = pickle.loads(do_piece("run", f"{__version__} (code 0)", b"not read"))
    assert done.program.startswith(f"{__version__} (code ")
    assert done.answers == ()
