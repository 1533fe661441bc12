"""Messages read from agent journals match those reported by the simulator."""

import json
from pathlib import Path

from swimnomad.base.names import Address
from swimnomad.protocol.cluster_events import ErrorOccurred, RunEvent
from swimnomad.scenario.backends.agents.journal_messages import KeptJournals, publish_packets
from swimnomad.scenario.facts.events import PacketsCaptured
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

AHEAD = 5000.0
"""Offset of the journal clocks from the run's clock, in seconds."""
SCENARIO = """
description: One of three nodes is frozen long enough to be suspected.
cluster: {nodes: 3, profile: local}
duration: 10s
steps:
  - at: 2s
    pause: node-2
  - at: 4500ms
    resume: node-2
expect:
  - converged:
"""


class Messages:
    """Records packets by sender, receiver, content and time."""

    def __init__(self) -> None:
        self.found: dict[tuple[float, str, str, tuple[str, ...]], float | None] = {}
        self.errors: list[str] = []

    def __call__(self, event: RunEvent) -> None:
        if isinstance(event, PacketsCaptured):
            for sent, source, target, _, arrived, contents in event.packets:
                self.found[round(sent, 3), source, target, contents] = arrived
        elif isinstance(event, ErrorOccurred):
            self.errors.append(event.text)


def split_journal(journal: Path, directory: Path) -> KeptJournals:
    """Split a journal into one per node, with a clock offset."""
    files: dict[str, list[str]] = {}
    nodes: dict[Address, str] = {}
    for text in journal.read_text().splitlines():
        line = json.loads(text)
        if (name := line.get("node")) is None:
            continue
        lines = files.setdefault(name, ['{"journal":2,"seed":1}'])
        line["time"] += AHEAD
        if line.get("fault") == "boot":
            host, _, port = line["address"].rpartition(":")
            nodes[Address(host, int(port))] = name
        lines.append(json.dumps(line, separators=(",", ":")))
    for name, lines in files.items():
        (directory / name).write_text("\n".join([*lines, '{"time":99.9,"node":"torn']))
    return KeptJournals(
        files={name: [directory / name] for name in files},
        clocks=dict.fromkeys(files, (-123456.0, -AHEAD)),
        nodes=nodes,
        members={f"{name}.global": name for name in files},
    )


def test_journals_contain_the_messages_that_explain_a_suspicion(tmp_path: Path) -> None:
    path, journal = tmp_path / "frozen.yaml", tmp_path / "journal"
    path.write_text(SCENARIO)
    simulated, read = Messages(), Messages()
    run_scenario(
        load_scenario(path), options=RunOptions(journal_path=journal, watched_by=simulated)
    )
    publish_packets(split_journal(journal, tmp_path), read, 10.0)
    assert read.errors == []
    texts = [text for *_, contents in read.found for text in contents]
    assert any(text.startswith("suspect node-2 by node-") for text in texts)
    assert any(text.startswith("ping node-2 #") for text in texts)
    # The simulator reports a few extra details, because it knows each probe's duration.
    both = simulated.found.keys() & read.found.keys()
    assert len(both) > 0.9 * len(read.found)
