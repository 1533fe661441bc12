"""The commands on a new read-only place, and the faults and their ledger on a controlled one."""

import json
from contextlib import nullcontext

import click
import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.cli.root import LINES, root
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.baseline import compare_with_baseline, record_baseline
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.ledger import ContainerState, Ledger
from swimnomad.clusters.places import catalog, place
from swimnomad.errors import OperationError
from swimnomad.products.program import Program
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.tools.report.reader import read_record
from tests.cli.cli_support import CommandLine

HOSTS = {"a": "192.0.2.1", "b": "192.0.2.2"}
JOINED = "2026/12/22 10:00:00 [INFO] serf: EventMemberJoin: {0.name} {0.host}\n"


class ScriptedNode(AttachedNode):
    """A node that lists all others as alive, under random names."""

    async def members(self):
        return [MemberEntry(f"id-{host}", "alive", f"{host}:7946") for host in HOSTS.values()]


def scripted_nodes():
    return [ScriptedNode(name, host, Program(command=("x",))) for name, host in HOSTS.items()]


class ReadOnlyPlace(place.Place):
    async def refresh(self):
        pass

    async def save_logs(self, directory, *, is_whole):
        for name, node in self.roster.nodes.items():
            (directory / f"{name}.log").write_text(JOINED.format(node))


async def open_read_only(options, use, find_program):
    return ReadOnlyPlace("the test cluster", options.target, scripted_nodes())


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    # A command's help lists the places when it is first imported, and later tests compare it.
    for name in LINES:
        root.get_command(click.Context(root), name)
    monkeypatch.setattr(place, "open_read_only", open_read_only, raising=False)
    monkeypatch.setitem(catalog.PLACES, "test", catalog.PlaceKind("place:open_read_only", ""))
    command_line = CommandLine(capsys, monkeypatch)
    return lambda *words: command_line(*words, "--attach", "test:demo")


def test_status_works_on_a_read_only_place(swimnomad):
    status = json.loads(swimnomad("cluster", "status", "--json").out)
    assert [(node["name"], node["alive_seen"]) for node in status["nodes"]] == [("a", 2), ("b", 2)]
    assert status["faults"] == []


def test_diagnose_reads_the_logs_of_a_read_only_place(swimnomad):
    assert "2 nodes (a and b)" in " ".join(swimnomad("diagnose").out.split())


def test_record_works_on_a_read_only_place(swimnomad, tmp_path):
    swimnomad("record", "--for", "10ms", "-o", "record.jsonl")
    assert list(read_record(tmp_path / "record.jsonl").names.values()) == ["a", "b"]


@pytest.mark.parametrize("words", [("cluster", "kill", "a"), ("cluster", "heal"), ("run", "drill")])
def test_read_only_place_refuses_faults(swimnomad, words):
    result = swimnomad(*words)
    assert result.status == 1
    assert "the test cluster is read-only" in result.err


class RecordingPlace(ReadOnlyPlace):
    """A place that notes each change, and whether the ledger already listed it."""

    simultaneously = nullcontext

    def __init__(self):
        super().__init__("the test cluster", "test", scripted_nodes())
        self.ledger = Ledger(None, [])
        self.changes, self.firewall, self.broken = [], {}, set()
        self.containers = {}

    async def kill(self, node):
        self.changes.append(("kill", node.name, node.name in self.ledger.read().killed))

    async def pause(self, node):
        await trio.sleep(1)
        self.changes.append(("pause", node.name, node.name in self.ledger.read().paused))

    async def resume(self, node):
        if node.name in self.broken:
            raise OperationError("it is broken", may_have_happened=False)
        self.changes.append(("resume", node.name, node.name in self.ledger.read().paused))

    async def start(self, node):
        self.changes.append(("start", node.name, node.name in self.ledger.read().killed))

    async def wait_ready(self, node):
        pass

    def sidecars(self, node):
        return ()

    async def reconnect(self, node, sidecars):
        pass

    async def container_states(self):
        return self.containers

    def shim_part(self, fault):
        return None

    async def set_firewalls(self, nodes, faults, *, is_forced):
        self.firewall = {name: list(links) for name, links in faults.items()}


async def test_fault_is_in_the_ledger_from_before_its_start_until_after_its_end(autojump_clock):
    target = RecordingPlace()
    faults = Faults(target)
    await faults.pause("a")
    await faults.kill("b")
    await faults.set_fault("a", "loss", LinkFault(loss=0.5))
    assert faults.describe() == ["degrade the links of a", "pause a", "kill b"]
    assert target.firewall == {"a": ["loss"]}
    await faults.restore()
    assert target.changes == [
        ("pause", "a", True),
        ("kill", "b", True),
        ("resume", "a", True),
        ("start", "b", True),
    ]
    assert (faults.describe(), target.firewall) == ([], {})


async def test_restore_waits_for_a_change_in_progress(autojump_clock):
    target = RecordingPlace()
    faults = Faults(target)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(faults.pause, "a")
        await trio.sleep(0.5)
        await faults.restore()
    assert [change for change, _, _ in target.changes] == ["pause", "resume"]


async def test_restore_continues_after_a_failure_and_keeps_that_fault(autojump_clock):
    target = RecordingPlace()
    faults = Faults(target)
    await faults.pause("a")
    await faults.kill("b")
    target.broken.add("a")
    with pytest.raises(OperationError, match="it is broken; run `swimnomad cluster heal"):
        await faults.restore()
    assert faults.describe() == ["pause a"]


ADDRESSES = {"net": "192.0.2.9"}


@pytest.mark.parametrize(
    ("after", "text"),
    [
        ({"db": ContainerState("running", ADDRESSES)}, "no difference"),
        ({"db": ContainerState("paused", ADDRESSES)}, "run `docker unpause db`"),
        ({"db": ContainerState("running", {})}, "had 192.0.2.9 on net and has no address"),
        ({"db": ContainerState("running", ADDRESSES, has_lost_network=True)}, "docker restart db"),
        ({"db": ContainerState("stopped", {}, is_restarting=True)}, "db keeps exiting"),
        ({}, "db was removed"),
    ],
)
async def test_comparison_names_the_change_of_a_container(autojump_clock, after, text):
    target = RecordingPlace()
    target.containers = {"db": ContainerState("running", ADDRESSES)}
    await record_baseline(target)
    target.containers = after
    comparison = await compare_with_baseline(target)
    assert text in comparison.text
    assert comparison.is_same == (text == "no difference")
    assert await compare_with_baseline(target) is None


def test_ledger_without_sidecars_and_baseline_is_read(tmp_path):
    stored = {"processes": ["p"], "killed": {"a": {"addresses": {}, "command": "x"}}}
    (tmp_path / "faults.json").write_text(json.dumps(stored))
    faults = Ledger(tmp_path, ["p"]).read()
    assert (faults.killed["a"].sidecars, faults.baseline) == ((), None)
