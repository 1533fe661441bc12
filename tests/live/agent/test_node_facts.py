"""What a node reports about its disk."""

import subprocess

import pytest

from swimnomad.live.agent.node_facts import read_node_facts


@pytest.mark.parametrize("target", [".", "/proc/self"])
def test_volume_matches_device_reported_by_df(tmp_path, target):
    link = tmp_path / "data"
    link.symlink_to(target)
    listing = subprocess.run(["df", "-kP", link], capture_output=True, text=True, check=True)
    device = listing.stdout.splitlines()[1].split()[0]
    assert read_node_facts("127.0.0.1", str(link)).disk_volume == device


def test_missing_directory_has_no_volume(tmp_path):
    assert read_node_facts("127.0.0.1", str(tmp_path / "missing")).disk_volume == ""
