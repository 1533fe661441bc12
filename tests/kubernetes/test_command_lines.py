"""The shell code in printed commands, run against a kubectl that gives prepared answers."""

import os
import subprocess

import pytest

from swimnomad.clusters.kubernetes.command_lines import wait_for_deletion
from swimnomad.clusters.state.namespace import NamespaceFacts

pytestmark = pytest.mark.live
TERMINATING, GONE, UNREACHABLE = "printf 2027-01-08T12:00:00Z", ":", "exit 1"


@pytest.mark.parametrize(
    ("answers", "status"),
    [([TERMINATING, TERMINATING, GONE], 0), ([TERMINATING, UNREACHABLE], 1)],
    ids=["gone", "unreachable"],
)
def test_wait_for_deletion_succeeds_only_once_the_pod_is_seen_to_be_gone(tmp_path, answers, status):
    pending = tmp_path / "answers"
    pending.write_text("".join(f"{answer}\n" for answer in answers))
    kubectl = 'answer=$(head -n 1 answers); sed -i 1d answers; eval "$answer"'
    for name, script in {"kubectl": kubectl, "sleep": ":"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    objects = NamespaceFacts(context="", name="prod", time=1e9, pods=(), workloads=())
    done = subprocess.run(
        ["sh", "-c", wait_for_deletion(objects, ["n-0"])],
        cwd=tmp_path,
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        timeout=60,
    )
    assert (done.returncode, pending.read_text()) == (status, "")
