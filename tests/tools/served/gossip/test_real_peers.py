"""Real programs among simulated nodes, and the examples of the manual."""

import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from swimnomad.live.hosts.isolation import sandboxed
from tests.scripting.test_cluster import assert_failover
from tests.tools.served.gossip import real_peers

pytestmark = [pytest.mark.live, pytest.mark.long, pytest.mark.needs("namespaces", "ip")]
PAGE = (real_peers.ROOT / "docs/how-to/real-peers.md").read_text()
SHELL_BLOCK = re.compile(r"(?s)```sh\n(.*?)```")
ON_SERVED_NODES = """
swimnomad cluster up --on sim -n 5 --detach
python scenarios/crash_anywhere.py --attach local
curl -s 127.0.0.1:4646/v1/agent/members
swimnomad cluster down
"""


def end_group(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


@pytest.mark.needs("serf", "consul", "go")
def test_each_side_sees_the_others_crash_leave_and_partition():
    """The runs mostly wait for timers, so they all run at once."""
    with ExitStack() as stack:
        runs = []
        for peer in real_peers.PEERS:
            for flags in ([], ["--encrypt"]):
                command = [sys.executable, "-m", real_peers.__name__, peer, *flags]
                output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
                run = subprocess.Popen(command, cwd=real_peers.ROOT, process_group=0, **output)
                runs.append(stack.enter_context(run))
                stack.callback(end_group, run)
        for run in runs:
            output = run.communicate(timeout=900)[0]
            assert run.returncode == 0, f"{run.args[3:]}\n{output}"


def in_namespace(directory, script):
    path = f"PATH={Path(sys.executable).parent}:$PATH"
    done = subprocess.run(
        sandboxed("bash", "-ec", f"{path}; ip link set lo up\n{script}"),
        cwd=directory,
        env={**os.environ, "XDG_STATE_HOME": str(directory), "PYTHONPATH": str(real_peers.ROOT)},
        capture_output=True,
        text=True,
        timeout=600,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.needs("serf", "consul")
@pytest.mark.parametrize("script", SHELL_BLOCK.findall(PAGE), ids=["serf", "consul"])
def test_shell_example_prints_what_its_comments_say(tmp_path, script):
    output, comments = in_namespace(tmp_path, script), re.findall("# (.+)", script)
    assert comments
    for comment in comments:
        assert re.search(rf"(?m)^{comment}\b", output), output


@pytest.mark.needs("curl")
def test_script_and_query_run_on_served_nodes(tmp_path):
    (tmp_path / "scenarios").symlink_to(real_peers.ROOT / "scenarios")
    output = in_namespace(tmp_path, ON_SERVED_NODES)
    assert_failover(output)
    assert output.count('"Status":"alive"') == 5


def test_python_example(tmp_path):
    (example,) = re.findall(r"(?s)```python\n(.*?)```", PAGE)
    (tmp_path / "example.py").write_text(f"{example}print(*cluster.result().notes)")
    output = in_namespace(tmp_path, "python example.py")
    assert "Outside member mine" in output
    assert "does not repeat from its seed" in output


def test_nothing_is_sent_beyond_loopback(tmp_path):
    script = "ip address add 10.77.0.1/32 dev lo; python -m tests.tools.served.gossip.announcing"
    assert in_namespace(tmp_path, script).splitlines() == [
        "127.9.0.9: member, UDP, TCP",
        "10.77.0.1:",
    ]
