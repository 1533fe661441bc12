"""Records the exit status that each release gives to a fixed set of generated scenarios.

Run `python -m tests.released.record_statuses` in a clone with the full history, after adding a
release or a scenario. It runs only what `statuses.jsonl` lacks.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TypedDict

STATUSES = Path(__file__).with_name("statuses.jsonl")
RELEASES = ("08ce260", "c984ef2", "5531c859", "d3876ef8", "316b9bde", "2a21724c")

GOSSIP_CLUSTERS = {"gossip": "{nodes: 5, start: converged}"}
GOSSIP_FAULTS = {
    "kill": "{at: 2s, kill: node-2}",
    "kill-most": "{at: 2s, kill: [node-2, node-3, node-4]}",
    "leave": "{at: 2s, leave: node-2}",
    "pause": "{at: 2s, pause: node-2}",
    "resume": "{at: 2s, pause: node-2}, {after: 15s, resume: node-2}",
    "restart": "{at: 2s, kill: node-2}, {after: 15s, restart: node-2}",
    "move": "{at: 2s, kill: node-2},"
    " {after: 1s, restart: {target: node-2, address: new, data: empty}}",
    "heal": "{at: 2s, partition: node-2}, {after: 4s, heal: }",
    "start": "{at: 2s, start: extra}",
}
GOSSIP_CHECKS = {
    "no-errors": "{no-errors: }",
    "invariants": "{invariants: }",
    "false-positives": "{false-positives: 0}",
    "flaps": "{flaps: 0}",
    "health-always": "{health-score: 0, always: true}",
    "alive-always": "{status: {of: node-2, as: alive}, always: true, of: first}",
    "alive-at-end": "{status: {of: node-2, as: alive}}",
    "failed-within": "{status: {of: node-2, as: failed}, within: 20s}",
    "converged-within": "{converged: , within: 40s}",
    "converged-at": "{converged: , at: 30s}",
}
RAFT_CLUSTERS = {
    "raft": "{nodes: 3, raft: true}",
    "consul": "{nodes: 3, raft: true, product: consul}",
    "nomad": "{nodes: 3, raft: true, product: nomad}",
}
RAFT_FAULTS = {
    "kill-leader": "{after: 1s, kill: leader}",
    "kill-most": "{after: 1s, kill: [node-1, node-2]}",
    "heal": "{after: 1s, partition: leader}, {after: 10s, heal: }",
    "full-disk": "{after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: },"
    " {after: 1s, restart: node-1}",
    "full-disk-glob": "{after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: },"
    " {after: 1s, restart: 'node-*'}",
    "move-most": "{after: 1s, leave: node-1}, {after: 1s, kill: node-2},"
    " {after: 70s, restart: {target: [node-1, node-2], address: new}}",
    "move-all": "{after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}",
}
RAFT_CHECKS = {
    "leader-within": "{leader: , within: 30s}",
    "linearizable": "{linearizable: }",
}

_RUN_ALL = """
import contextlib, json, os, sys
import swimnomad
from swimnomad.cli import main

assert os.path.samefile(swimnomad.__path__[0], "swimnomad"), swimnomad.__path__
statuses = {}
with open(os.devnull, "w") as null:
    for name, text in json.load(sys.stdin).items():
        with open("scenario.yaml", "w") as file:
            file.write(text)
        with contextlib.redirect_stdout(null), contextlib.redirect_stderr(null):
            statuses[name] = main(["run", "scenario.yaml", "--seed", "1"])
json.dump(statuses, sys.stdout)
"""


class Recorded(TypedDict):
    """A scenario, and its exit status by release."""

    name: str
    statuses: dict[str, int]
    text: str


def scenarios() -> dict[str, str]:
    """Return the text of each scenario by its name, which is `CLUSTER/FAULT/CHECK`."""
    families = (
        (GOSSIP_CLUSTERS, "{at: 1s, event: x, id: first}", GOSSIP_FAULTS, GOSSIP_CHECKS),
        (RAFT_CLUSTERS, "{after: leader, write: {rate: 2, for: 5s}}", RAFT_FAULTS, RAFT_CHECKS),
    )
    return {
        f"{cluster}/{fault}/{check}": f"cluster: {clusters[cluster]}\n"
        f"steps: [{first_step}, {faults[fault]}]\nexpect: [{checks[check]}]\n"
        for clusters, first_step, faults, checks in families
        for cluster in clusters
        for fault in faults
        for check in checks
    }


def read_recorded() -> list[Recorded]:
    """Return the rows of `statuses.jsonl`."""
    return [json.loads(line) for line in STATUSES.read_text().splitlines()]


def run_release(commit: str, texts: dict[str, str]) -> dict[str, int]:
    """Run scenarios in one process of a release, and return their exit statuses."""
    archive = subprocess.check_output(
        ["git", "archive", commit, "swimnomad", "scenarios"], cwd=STATUSES.parents[2]
    )
    with TemporaryDirectory() as directory:
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
        output = subprocess.check_output(
            [sys.executable, "-c", _RUN_ALL],
            input=json.dumps(texts).encode(),
            cwd=directory,
            env={**os.environ, "PYTHONPATH": directory, "XDG_CACHE_HOME": directory},
        )
    return json.loads(output)


def main() -> None:
    known = {row["text"]: row["statuses"] for row in read_recorded()}
    rows = {
        name: Recorded(name=name, statuses=known.get(text, {}), text=text)
        for name, text in scenarios().items()
    }
    for commit in RELEASES:
        missing = {name: row["text"] for name, row in rows.items() if commit not in row["statuses"]}
        if missing:
            for name, status in run_release(commit, missing).items():
                rows[name]["statuses"][commit] = status
        STATUSES.write_text("".join(f"{json.dumps(row)}\n" for row in rows.values()))


if __name__ == "__main__":
    main()
