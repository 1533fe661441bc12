import hashlib
import json
import os
import stat
from enum import IntEnum
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad import __version__
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.journal.rendering import render
from swimnomad.journal.writer import Journal
from swimnomad.protocol.swim.effects import Emit
from swimnomad.protocol.swim.inputs import Start
from swimnomad.sim.world import World
from tests.sim.sim_toys import Alarm, Gossiper, Noted


class Colour(IntEnum):
    RED = 3


class Empty(Value, frozen=True):
    pass


def run_of(seed: int, journal: Journal | None) -> World:
    """Four gossiping nodes under every kind of fault for twenty seconds."""
    world = World(seed, journal)
    hosts = [world.add_host(f"node-{number}") for number in range(4)]
    addresses = [host.address for host in hosts]
    for host in hosts:
        host.boot(Gossiper(world.rng_for(host.name), addresses))
    world.set_fault(
        "node-1",
        "bad-link",
        LinkFault(
            loss=0.2, duplicate=0.1, reorder=0.1, corrupt=0.1, latency=Latency("normal", 0.1, 0.05)
        ),
    )
    world.run_until(5)
    world.partition(["node-0"], ["node-2"])
    hosts[3].pause()
    world.run_until(10)
    world.heal()
    hosts[3].resume()
    hosts[2].kill()
    world.run_until(20)
    return world


def journal_hash(seed: int) -> str:
    journal = Journal(seed)
    run_of(seed, journal)
    return journal.sha256()


def test_journal_is_determined_by_seed() -> None:
    assert journal_hash(1) == journal_hash(1)
    assert journal_hash(1) != journal_hash(2)


def test_recording_does_not_change_the_run() -> None:
    recorded, plain = run_of(3, Journal(3)), run_of(3, None)
    assert recorded.schedule.executed == plain.schedule.executed
    for name, host in recorded.hosts.items():
        other = plain.hosts[name].traffic
        assert host.traffic.datagram_bytes_received == other.datagram_bytes_received


def test_file_matches_hash_and_has_one_json_object_per_line(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    journal = Journal(3, path)
    run_of(3, journal)
    digest = journal.sha256()
    journal.close()
    data = path.read_bytes()
    assert hashlib.sha256(data).hexdigest() == digest
    first, *lines, last = [json.loads(line) for line in data.splitlines()]
    assert first == {"journal": 12, "seed": 3, "program": __version__}
    assert last == {"end": 1 + len(lines)}
    assert {"input", "effect", "fault"} == {
        kind for line in lines for kind in ("input", "effect", "fault") if kind in line
    }
    assert [line["time"] for line in lines] == sorted(line["time"] for line in lines)
    assert {line["fault"] for line in lines if "fault" in line} >= {
        "boot",
        "set-fault",
        "clear-faults",
        "pause",
        "resume",
        "kill",
        "datagram-lost",
    }


def test_line_has_time_node_and_fields_in_declaration_order(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    journal = Journal("s", path)
    journal.input(0.5, "a", Start(Address("10.0.0.1", 4648), 1))
    journal.effects(1.0, "a", [SetTimer(Alarm(3), 2.25)])
    journal.effects(1.5, "a", [Emit(Noted('say "hi"'))])
    journal.fault(2.0, "b", "kill")
    journal.close()
    assert path.read_text().splitlines() == [
        f'{{"journal":12,"seed":"s","program":"{__version__}"}}',
        '{"time":0.5,"node":"a","input":"Start","advertise":"10.0.0.1:4648","incarnation":1}',
        '{"time":1.0,"node":"a","effect":"SetTimer","timer":{"type":"Alarm","number":3},"at":2.25}',
        '{"time":1.5,"node":"a","effect":"Emit","event":{"type":"Noted","text":"say \\"hi\\""}}',
        '{"time":2.0,"node":"b","fault":"kill"}',
        '{"end":5}',
    ]


def test_flushed_lines_are_readable_before_close(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    journal = Journal(1, path)
    for number in range(3):
        journal.fault(float(number), "a", "kill")
        journal.flush()
        assert len(path.read_text().splitlines()) == number + 2
    journal.close()


def test_journal_is_readable_only_by_owner(tmp_path: Path) -> None:
    """An existing world-readable file is restricted too; device files keep their mode."""
    fresh, there, link = (tmp_path / name for name in ("fresh", "there", "link"))
    there.write_text('{"journal":7,"seed":2}\n' * 100)
    there.chmod(0o644)
    link.symlink_to(os.devnull)
    device = os.stat(os.devnull).st_mode
    for path in (fresh, there, link):
        Journal(1, path).close()
    assert [stat.S_IMODE(path.stat().st_mode) for path in (fresh, there)] == [0o600, 0o600]
    assert (
        there.read_text() == f'{{"journal":12,"seed":1,"program":"{__version__}"}}\n{{"end":1}}\n'
    )
    assert os.stat(os.devnull).st_mode == device


def test_write_error_is_reported_once() -> None:
    journal = Journal(1, Path("/dev/full"))
    with pytest.raises(OSError, match="No space left"):
        journal.flush()
    journal.close()


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (b"\x00\xff", '"00ff"'),
        (None, "null"),
        (True, "true"),
        (0.1, "0.1"),
        (float("inf"), '"inf"'),
        (float("nan"), '"nan"'),
        (Address("::1", 80), '"[::1]:80"'),
        (Stream(True, 4), '"in-4"'),
        (Stream(False, 5), '"out-5"'),
        (Colour.RED, "3"),
        ((1, "a"), '[1,"a"]'),
        ({"k": b"\x01"}, '{"k":"01"}'),
        (Empty(), '{"type":"Empty"}'),
        (TimerFired(Alarm(2)), '{"type":"TimerFired","timer":{"type":"Alarm","number":2}}'),
        ("é\ud800", '"\\u00e9\\ud800"'),
    ],
)
def test_values_have_one_canonical_encoding(value: object, text: str) -> None:
    assert render(value) == text


@given(st.text())
@settings(max_examples=25)
def test_arbitrary_text_is_written_as_ascii_json(text: str) -> None:
    assert render(text).isascii()
    assert json.loads(render(text)) == text
