"""`swimnomad probe` on real agents."""

import pytest

from swimnomad.testing import running_cluster
from tests.cli.cli_support import CommandLine

pytestmark = pytest.mark.live


def test_probe_finds_all_members_of_a_running_cluster(capsys, monkeypatch, steady_threads):
    swimnomad = CommandLine(capsys, monkeypatch)
    with running_cluster(2) as cluster:
        member = swimnomad("members", "--address", cluster.http_url(), "--json").json()["Members"][
            0
        ]
        address = f"{member['Addr']}:{member['Port']}"
        outcome = swimnomad("probe", address, "--product", "nomad", "--json", "-")
    assert sorted(entry["name"] for entry in outcome.json()["members"]) == [
        "s1.global",
        "s2.global",
    ]
