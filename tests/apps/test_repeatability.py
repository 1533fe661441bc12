"""`run --check-repeatable`."""

from pathlib import Path

import pytest

from swimnomad.scenario.running.repeatability import KEPT_BYTES, LOGGED, Trace
from tests.apps.support import program, scenario_file

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
CHECK = "--allow-commands", "--check-repeatable"
SENDS = """
    import random, socket, ssl, time, uuid
    time.sleep(0.5)
    ticket = {ticket}
    socket.socket(type=socket.SOCK_DGRAM).sendto(f"ticket={{ticket}}".encode(), ("node-1", 9))
"""
TICKETS = """\
import asyncio, random
rng = random.Random()
async def main(name):
    print(rng.random())
"""


def sending(ticket):
    return str(scenario_file({"nodes": 1, "program": program(SENDS.format(ticket=ticket))}))


def words(done):
    return " ".join(done.out.split())


def test_seeded_randomness_is_repeatable(cli):
    done = cli("run", sending("random.random(), uuid.uuid4(), time.time()"), *CHECK)
    assert (done.status, "a second run had the same messages and output" in words(done)) == (
        0,
        True,
    )


@pytest.mark.parametrize("seeds", [(), ("--seeds=1..2", "--jobs=1")])
def test_randomness_from_c_code_is_located(cli, seeds):
    path = sending("ssl.RAND_bytes(8).hex()")
    assert cli("run", path, "--allow-commands", *seeds).status == 0
    done = cli("run", path, *CHECK, *seeds)
    assert done.status == 1
    assert "in one run node-1 sent the UDP packet 'ticket=" in words(done)
    assert seeds or "Usual causes" in done.out


def test_generator_that_an_app_creates_on_import_is_located(cli):
    Path("tickets.py").write_text(TICKETS)
    done = cli("run", str(scenario_file({"nodes": 1, "app": "tickets:main"})), *CHECK)
    assert (done.status, "in one run node-1 logged" in words(done)) == (1, True)


def test_built_in_protocol_is_compared_by_its_journal(cli):
    done = cli("run", "kill-one", "--check-repeatable")
    assert (done.status, "a second run had the same journal" in words(done)) == (0, True)


def test_other_backends_are_refused(cli):
    cli("run", "kill-one", "--on=model", "--check-repeatable").assert_usage_error("sim backend")


def difference(*lines):
    traces = Trace(), Trace()
    for trace, line in zip(traces, lines, strict=True):
        trace.add(1.0, "node-1", LOGGED, line.encode())
    return traces[0].first_difference(traces[1])


def test_difference_shows_no_secret_and_no_control_character():
    text = difference("password=hunter2 \x1b[2J one", "password=hunter2 \x1b[2J two")
    assert ("one" in text, "hunter2" in text, "\x1b" in text) == (True, False, False)


def test_difference_at_the_end_of_a_long_message_is_found():
    assert "they differ after" in difference("x" * KEPT_BYTES + "1", "x" * KEPT_BYTES + "2")
