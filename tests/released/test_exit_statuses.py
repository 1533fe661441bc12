"""Scenario files keep the exit status that each release gave them; see `record_statuses`."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

import pytest

from swimnomad.cli import main
from swimnomad.cli.common.failures import BAD_USAGE
from tests.released.record_statuses import RELEASES, Recorded, read_recorded, scenarios


class Change(NamedTuple):
    """Scenarios whose exit status deliberately differs from that of some releases."""

    reason: str
    releases: tuple[str, ...]
    names: tuple[str, ...]


INTENDED = (
    Change(
        "These passed because the run ended, or stopped judging, before the fault had its effect.",
        tuple(release for release in RELEASES if release != "316b9bde"),
        (
            "gossip/kill/alive-always",
            "gossip/kill-most/alive-always",
            "gossip/kill-most/health-always",
            "gossip/move/alive-always",
            "gossip/move/no-errors",
            "gossip/restart/health-always",
        ),
    ),
    Change(
        "These passed for the same reason, also in 0.4.0.",
        RELEASES,
        (
            "gossip/kill/alive-at-end",
            "gossip/kill-most/alive-at-end",
            "gossip/pause/alive-always",
            "gossip/pause/alive-at-end",
            "gossip/move/health-always",
            "gossip/heal/alive-always",
        ),
    ),
    Change(
        "These failed because the run ended before the node had joined or returned.",
        RELEASES,
        ("gossip/resume/alive-at-end", "gossip/restart/alive-at-end", "gossip/start/alive-at-end"),
    ),
    Change(
        "While a node is paused, `agreement` is never due, so the check is unknown.",
        RELEASES,
        ("gossip/pause/invariants",),
    ),
    Change(
        "0.4.0 refused to restart a product's server that had survived a full disk.",
        ("316b9bde",),
        tuple(
            f"{product}/{fault}/{check}"
            for product in ("consul", "nomad")
            for fault in ("full-disk", "full-disk-glob")
            for check in ("leader-within", "linearizable")
        ),
    ),
    Change(
        "From 0.4.0 to 0.7.0, polling missed the health score that a resumed node has briefly.",
        RELEASES[4:],
        ("gossip/resume/health-always",),
    ),
    Change(
        "Since 0.3.0, Consul has Raft protocol 3, which identifies voters by ID, not by address.",
        ("5531c859",),
        ("consul/move-most/leader-within", "consul/move-all/leader-within"),
    ),
    Change(
        "The default Raft protocol is now 3, with which voters keep their votes at new addresses.",
        RELEASES,
        ("raft/move-most/leader-within", "raft/move-all/leader-within"),
    ),
    Change(
        "Without a leader, real Nomad does not find its voters at new addresses.",
        ("d3876ef8", "316b9bde"),
        ("nomad/move-all/leader-within",),
    ),
    Change(
        "These pass with a third to two thirds of all seeds. Random timer phases changed seed 1.",
        RELEASES,
        ("gossip/heal/failed-within", "gossip/kill-most/failed-within", "gossip/move/converged-at"),
    ),
    Change(
        "A node that has left is not live, so a peer that marks it failed causes no flap.",
        ("5531c859", "d3876ef8", "316b9bde", "2a21724c"),
        ("gossip/leave/flaps",),
    ),
)
FALSE_PASSES = ("health-always", "no-errors", "status-always")
"""The reported files that passed only because their run ended before the fault's effect."""
RECORDED = read_recorded()
REPORTED = sorted(Path(__file__).with_name("reported").glob("*.yaml"))


def test_every_scenario_is_recorded_for_every_release() -> None:
    assert {row["name"]: row["text"] for row in RECORDED} == scenarios()
    assert {tuple(row["statuses"]) for row in RECORDED} == {RELEASES}
    assert {name for change in INTENDED for name in change.names} <= scenarios().keys()


@pytest.mark.parametrize("row", RECORDED, ids=lambda row: row["name"])
def test_exit_status_changes_only_as_intended(row: Recorded, tmp_path: Path) -> None:
    path = tmp_path / "scenario.yaml"
    path.write_text(row["text"])
    status = main(["run", str(path), "--seed", "1"])
    assert status != BAD_USAGE
    # A release that rejected the file did not have one of its keywords yet.
    changed = {
        release for release, old in row["statuses"].items() if old not in (status, BAD_USAGE)
    }
    changes = [change for change in INTENDED if row["name"] in change.names]
    assert changed == {release for change in changes for release in change.releases}


@pytest.mark.parametrize("path", REPORTED, ids=lambda path: path.stem)
def test_reported_file_of_0_3_0_passes_unless_that_was_wrong(path: Path) -> None:
    assert main(["run", str(path)]) == (path.stem in FALSE_PASSES)
