"""`run --pcap`: the capture of a simulated run, as we and tshark read it."""

import base64
import subprocess
from pathlib import Path

import pytest

from swimnomad.scenario.spec.cluster import FIRST_KEY
from tests.cli.run.test_packets import EVERYTHING
from tests.tools.captures.frames import CONSUL, json_lines

SMALL = "{cluster: {nodes: 3, %s}, steps: [{at: 1s, kill: node-3}], duration: 5s}"
REUSED_ADDRESS = """
cluster: {nodes: 4, start: converged}
steps: [{at: 2s, replace: {target: node-2, address: same}}]
duration: 20s
"""
LARGE_STATE = "{cluster: {product: memberlist, nodes: 2, state: 200kB}, duration: 2s}"


def without_fates(text):
    return [{**line, "read_at": None, "problem": None} for line in json_lines(text)]


@pytest.mark.parametrize(
    "text",
    [
        SMALL % "start: empty",
        pytest.param(EVERYTHING % "raft: true", marks=pytest.mark.slow),
        EVERYTHING % "product: consul, labels: {blue: node-*}, encrypt: true",
        pytest.param(EVERYTHING % "product: dskit", marks=pytest.mark.slow),
        SMALL % "product: dskit",
        REUSED_ADDRESS,
        LARGE_STATE,
    ],
    ids=["small", "nomad", "consul", "dskit", "small dskit", "reused address", "large state"],
)
def test_reading_the_capture_gives_the_trace_of_the_run_without_fates(command, text):
    Path("s.yaml").write_text(text)
    outcome = command("run", "s.yaml", "--packet-json", "-", "--pcap", "run.pcapng")
    assert outcome.status == 0, outcome
    command.environment.setenv("SWIMNOMAD_GOSSIP_KEY", base64.b64encode(FIRST_KEY).decode())
    read = command("replay", "run.pcapng", "--packets", "--json")
    assert read.err == ""
    assert json_lines(read.out) == without_fates(outcome.out)


def test_filters_apply_and_no_text_is_printed_without_packets(command):
    Path("s.yaml").write_text(SMALL % "start: converged")
    filters = "--packet-nodes", "node-3", "--packet-period", "2s.."
    assert " > " not in command("run", "s.yaml", "--pcap", "run.pcapng", *filters).out
    printed = command("run", "s.yaml", "--pcap", "run.pcapng", "--packets", *filters).out
    lines = command("replay", "run.pcapng", "--packets").out.splitlines()
    traced = printed.partition("\n\n")[0].splitlines()
    assert lines
    assert lines == [line.partition("lost: ")[0].rstrip() for line in traced]


def test_real_capture_is_never_replaced(command):
    Path("real.pcap").write_bytes(CONSUL.read_bytes())
    outcome = command("run", "kill-one", "--pcap", "real.pcap")
    assert outcome.status == 0
    assert Path("real.pcap-1").read_bytes() == CONSUL.read_bytes()


@pytest.mark.parametrize("options", [("--on", "model"), ("--seeds", "1..2")])
def test_pcap_requires_one_run_on_sim(command, options):
    outcome = command("run", "kill-one", "--pcap", "run.pcapng", *options)
    assert outcome.status == 2
    assert "--pcap requires a single local run on sim" in outcome.err


def tshark(*options):
    words = ["tshark", "-r", "run.pcapng", "-T", "fields", "-E", "aggregator=|", *options]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()


@pytest.mark.needs("tshark")
@pytest.mark.parametrize("product", ["nomad", "dskit"])
def test_tshark_shows_the_trace_as_comments_and_finds_no_error(command, product):
    Path("s.yaml").write_text(EVERYTHING % f"product: {product}")
    printed = command("run", "s.yaml", "--pcap", "run.pcapng", "--packets").out
    traced = [line.split("  ", 1) for line in printed.partition("\n\n")[0].splitlines()]
    rows = [row.split("\t") for row in tshark("-e", "frame.time_epoch", "-e", "frame.comment")]
    shown = [[f"{float(time):.3f}", one] for time, comments in rows for one in comments.split("|")]
    assert shown == traced
    checks = [f"-o{protocol}.check_checksum:TRUE" for protocol in ("ip", "udp", "tcp")]
    assert tshark(*checks, "-Y", "_ws.expert.severity >= warning", "-e", "_ws.expert.message") == []
    lost = tshark("-Nn", "-Y", 'frame.comment contains "node-3 is killed"', "-e", "ip.dst_host")
    assert set(lost) == {"node-3"}
