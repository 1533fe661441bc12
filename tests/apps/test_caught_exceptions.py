"""Exceptions that something has caught: which fail the run, and which are only counted."""

import asyncio
import logging
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import fastapi
import httpx
import pytest
import uvicorn
from aiohttp import web

from swimnomad import ExpectationFailed, Simulation
from swimnomad.scenario.run import run_file
from tests.apps.support import HOSTS, pair, program, scenario_file

pytestmark = pytest.mark.usefixtures("workspace")
CLAIM = "AssertionError: two lease holders"
logger = logging.getLogger("service")


def check(*_):
    raise AssertionError("two lease holders")


async def check_async(*_):
    check()


async def crash():
    raise KeyError("lease")


async def serve_fastapi(handler):
    async def endpoint():
        await handler()

    api = fastapi.FastAPI()
    api.get("/")(endpoint)
    await uvicorn.Server(uvicorn.Config(api, host="0.0.0.0", port=80)).serve()


async def serve_aiohttp(handler):
    async def endpoint(request):
        await handler()

    application = web.Application()
    application.router.add_get("/", endpoint)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "0.0.0.0", 80).start()


async def serve_streams(handler):
    await asyncio.start_server(handler, "0.0.0.0", 80)


def requests(count):
    async def client():
        for _ in range(count):  # A server may close the connection after an error.
            async with httpx.AsyncClient(verify=False) as http:
                with suppress(httpx.HTTPError):
                    await http.get("http://server/")

    return client


def run_alone(function, duration="1s"):
    """Run a function on a node that then stays idle, and return the result."""

    async def main(name):
        kept = await function()  # noqa: F841 - a task that is referenced is not collected
        await asyncio.Future()

    with Simulation(1, app=main, app_loop="asyncio") as sim:
        sim.run(duration)
    return sim.result()


@pytest.mark.parametrize("serve", [serve_fastapi, serve_aiohttp, serve_streams])
def test_assertion_in_a_request_handler_fails_the_run(serve):
    sim = pair(lambda: serve(check_async), requests(1), app_loop="asyncio")
    with pytest.raises(ExpectationFailed, match=f"server at 1.*{CLAIM}"), sim:
        sim.run("5s")


@pytest.mark.parametrize("serve", [serve_fastapi, serve_aiohttp])
def test_other_exceptions_in_a_handler_are_counted_once_each(serve):
    with pair(lambda: serve(crash), requests(3), app_loop="asyncio") as sim:
        sim.run("5s")
        result = sim.result()
    assert (result.passed, result.logged_errors) == (True, 3)
    assert 'raise KeyError("lease")' in result.first_logged_error.traceback
    assert "3 exceptions logged, first KeyError on server" in str(result.summary)


@pytest.mark.parametrize(
    "reveal",
    [
        lambda error: logger.exception("request failed"),
        lambda error: logger.warning("request failed: %s", str(error)),
        lambda error: logging.Logger("quiet", logging.CRITICAL).error("request failed"),
        lambda error: traceback.format_exc(),
        lambda error: print("request failed"),
    ],
    ids=["logged", "only_its_text", "below_the_log_level", "formatted", "printed"],
)
def test_assertion_that_is_caught_and_reported_fails_the_run(reveal):
    async def handle():
        try:
            check()
        except Exception as error:
            reveal(error)

    with pytest.raises(ExpectationFailed, match=CLAIM):
        run_alone(handle)


def test_assertion_that_caused_a_logged_exception_fails_the_run():
    async def handle():
        try:
            try:
                check()
            except AssertionError as error:
                raise RuntimeError("internal error") from error
        except RuntimeError:
            logger.exception("request failed")

    with pytest.raises(ExpectationFailed, match=CLAIM):
        run_alone(handle)


def test_assertion_that_is_caught_silently_is_handled():
    async def validate():
        with suppress(AssertionError):
            check()

    result = run_alone(validate)
    assert (result.passed, result.logged_errors) == (True, 0)


async def in_task():
    return asyncio.create_task(check_async())


async def in_gathered_task():
    return await asyncio.gather(check_async(), return_exceptions=True)


async def in_executor():
    return asyncio.get_running_loop().run_in_executor(None, check)


async def in_thread():
    threading.Thread(target=check).start()


async def in_pool():
    return ThreadPoolExecutor().submit(check)


@pytest.mark.parametrize("start", [in_task, in_executor, in_thread, in_pool])
def test_assertion_that_nothing_awaits_fails_the_run(start):
    with pytest.raises(ExpectationFailed, match=f"at 0.*{CLAIM}"):
        run_alone(start)


async def await_task_later():
    task = await in_task()
    await asyncio.sleep(5)
    await task


async def gather_job():
    await asyncio.gather(await in_executor(), return_exceptions=True)


async def read_job_result():
    (await in_pool()).result()


async def read_job_exception():
    (await in_pool()).exception()


async def await_with_timeout():
    await asyncio.wait_for(check_async(), 1)


async def await_thread():
    await asyncio.to_thread(check)


@pytest.mark.parametrize(
    "wait",
    [
        await_task_later,
        await_with_timeout,
        await_thread,
        in_gathered_task,
        gather_job,
        read_job_result,
        read_job_exception,
    ],
)
def test_assertion_that_is_awaited_and_handled_passes(wait):
    async def handle():
        with suppress(AssertionError):
            await wait()

    result = run_alone(handle, "40s")
    assert (result.passed, result.logged_errors) == (True, 0)


IGNORING = """
import atexit, multiprocessing, weakref
from multiprocessing.pool import ThreadPool

def check(*_):
    raise AssertionError("two lease holders")

class Lease:
    __del__ = check

multiprocessing.set_start_method("fork")  # Otherwise even a thread pool starts a helper process.
pool = ThreadPool(1)
"""


@pytest.mark.parametrize(
    "statement",
    [
        "Lease()",
        "weakref.finalize(set(), check)",
        "atexit.register(check); raise SystemExit",
        "pool.apply_async(check)",
        "pool.map_async(check, [1])",
        "pool.imap(check, [1])",
        "pool.imap_unordered(check, [1])",
    ],
)
def test_assertion_that_python_ignores_fails_the_run(statement):
    keys = program(IGNORING + statement)
    with pytest.raises(ExpectationFailed, match=CLAIM), Simulation(1, program=keys) as sim:
        sim.run(1)


@pytest.mark.parametrize("duration", ["1s", "20s", "40s"])
def test_crashed_task_fails_a_run_of_any_length(duration):
    async def start():
        return asyncio.create_task(crash())

    with pytest.raises(ExpectationFailed, match="KeyError: 'lease'"):
        run_alone(start, duration)


def test_crashed_task_that_is_awaited_after_the_end_is_handled():
    async def await_later():
        task = asyncio.create_task(crash())
        await asyncio.sleep(5)
        with suppress(KeyError):
            await task

    assert run_alone(await_later, "1s").passed


def test_result_does_not_pass_while_a_crashed_task_is_not_awaited():
    async def main(name):
        task = asyncio.create_task(crash())
        await asyncio.sleep(5)
        await asyncio.gather(task, return_exceptions=True)

    with Simulation(1, app=main, app_loop="asyncio") as sim:
        sim.run("1s")
        assert not sim.result().passed
        sim.run("5s")
        assert sim.result().passed


LOGS = """
    import logging
    try:
        {statement}
    except Exception:
        logging.exception("request failed")
"""


@pytest.mark.live
@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_program_that_logs_an_assertion_fails(backend):
    source = LOGS.format(statement='assert False, "two lease holders"')
    path = scenario_file({"nodes": 1, "program": program(source)})
    result = run_file(path, on=backend, allow_commands=True)
    assert not result.passed
    assert [(error.node, error.error) for error in result.app_errors] == [("node-1", CLAIM)]


@pytest.mark.live
def test_command_shows_the_first_logged_traceback(cli):
    path = scenario_file({"nodes": 2, "program": program(LOGS.format(statement="{}['lease']"))})
    done = cli("run", str(path), "--allow-commands")
    assert done.status == 0
    assert "2 exceptions logged, first KeyError on node-1" in " ".join(done.out.split())
    assert done.out.count("KeyError: 'lease'") == 1


@pytest.mark.live
def test_crashed_task_of_a_program_fails_a_short_scenario():
    source = """
        import asyncio
        async def crash():
            raise KeyError("lease")
        async def main():
            task = asyncio.create_task(crash())
            await asyncio.Future()
        asyncio.run(main())
    """
    result = run_file(scenario_file({"nodes": 1, "program": program(source)}), allow_commands=True)
    assert not result.passed
    assert [error.error for error in result.app_errors] == ["KeyError: 'lease'"]
