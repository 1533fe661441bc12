"""The cleaner of a process, and commands that end with it."""

import signal
import subprocess
import sys

import pytest

from swimnomad.base.children import until_input_closes

pytestmark = pytest.mark.live
GUARDED = """
import functools, signal, sys
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed

with cleaned_up_if_killed(functools.partial(print, "cleaned up")):
    {block}
"""


@pytest.mark.parametrize(
    ("block", "status", "output"),
    [
        ("pass", 0, ""),
        ("sys.exit(3)", 3, ""),
        ("signal.raise_signal(signal.SIGTERM)", -signal.SIGTERM, "cleaned up\n"),
        ("signal.raise_signal(signal.SIGKILL)", -signal.SIGKILL, "cleaned up\n"),
    ],
)
def test_cleaner_acts_only_if_the_process_dies_inside_the_block(block, status, output):
    command = [sys.executable, "-c", GUARDED.format(block=block)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr) == (status, output, "")


def test_command_ends_when_its_input_closes():
    command = until_input_closes(["sleep", "600"])
    assert subprocess.run(command, input=b"", capture_output=True, timeout=60).stdout == b""
