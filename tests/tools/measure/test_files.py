"""User-saved files and output from the real programs."""

import json
import subprocess
import tracemalloc
from pathlib import Path

import httpx
import pytest

from swimnomad.base.latency import Latency
from swimnomad.clusters.observing.agent_tokens import AgentTokens
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import UsageError
from swimnomad.live.hosts.isolation import sandboxed
from swimnomad.scenario.files.network_file import read_network
from swimnomad.scenario.files.writing import network_to_yaml
from swimnomad.tools.measure import lines
from swimnomad.tools.measure.capture import study_capture
from swimnomad.tools.measure.consul import HttpEstimates, read_consul
from swimnomad.tools.measure.files import study_files
from swimnomad.tools.measure.measurement import combine
from tests.tools.measure.test_pings import HEAD, reply, summary

INPUTS = Path(__file__).parent / "inputs"
NODES = INPUTS / "consul-coordinates/nodes.json"
MTR = INPUTS / "fping-mtr/mtr.txt"
ONE_LOST = ("20 pings", "19 replies", "latency: 10ms\nloss: 2.53%\nobserved")
LAST_HOP = ("100 pings to 192.0.2.7", "latency: 10ms\nloss: 2.53%\nobserved: {for: 0s")
TWO_STALLS = ("50 pings", "in 10 s", "counts match", "10ms\nstalls: {every: 5s, for: 2s}\n")
EXPECTED = {
    "consul-coordinates/nodes.json": ("3 nodes", "latency: 1.01ms\nobserved: {for: 0s}"),
    "fping-mtr/fping-ctime.txt": ("20 pings to 10.0.0.2 in 20 s, 20 replies",),
    "fping-mtr/fping-name-addr.txt": ("20 pings to db1 (10.0.0.2)", "counts match"),
    "fping-mtr/fping.txt": ONE_LOST,
    "fping-mtr/mtr-day.csv": ("86,365 replies", "loss: 0.0203%"),
    "fping-mtr/mtr-day.txt": ("Loss: up to 0.0498% of round trips", "loss-at-most: 0.0321%"),
    "fping-mtr/mtr.json": LAST_HOP,
    "fping-mtr/mtr.txt": LAST_HOP,
    "ping-ends-in-outage/linux-O.txt": ("50 pings", "20 replies", "at least 6 s", "for: 6s}"),
    "ping-ends-in-outage/macos.txt": ("20 pings", "10 replies", "at least 10 s", "for: 10s}"),
    "ping-long-outage/ping.txt": ("Stalls: 1, lasting 7200 s", "cut to one hour", "for: 3600s}"),
    "ping-summary-not-matched/date-before-each-line.txt": TWO_STALLS,
    "ping-summary-not-matched/english.txt": TWO_STALLS,
    "ping-summary-not-matched/french.txt": TWO_STALLS,
    "ping-summary-not-matched/ipv6-by-name.txt": TWO_STALLS,
    "ping-windows/english.txt": ONE_LOST,
    "ping-windows/german-cp850.txt": ONE_LOST,
    "ping-windows/powershell-utf16.txt": ONE_LOST,
}


def study(tmp_path, content):
    path = tmp_path / "input.txt"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return combine(study_files([path]))


@pytest.mark.parametrize("name", EXPECTED)
def test_saved_output_produces_a_network_file(name, tmp_path):
    found = combine(study_files([INPUTS / name]))
    text = network_to_yaml(found.network, "\n".join(found.notes))
    assert [part for part in EXPECTED[name] if part not in text] == []
    assert not found.warnings
    (tmp_path / "network.yaml").write_text(text)
    assert read_network(tmp_path / "network.yaml") == found.network


def test_spreadsheet_capture_with_decimal_commas_is_parsed():
    network = study_capture(INPUTS / "capture-decimal-comma/capture.txt").network
    assert (network.latency.values, network.loss) == ((0.00105, 0.00205, 0.00355), 0)


def test_one_stall_per_month_produces_a_valid_file(tmp_path):
    pings = [reply(n, f"[{1_790_000_000 + n * 3600}.0] ") for n in range(1, 720) if not 9 < n < 13]
    network = study(tmp_path, "\n".join(pings)).network
    (tmp_path / "network.yaml").write_text(network_to_yaml(network))
    assert read_network(tmp_path / "network.yaml").observed.seconds == 2_590_000


def test_mtr_csv_gives_the_exact_number_of_lost_pings(tmp_path):
    text = (INPUTS / "fping-mtr/mtr-day.csv").read_text().replace("0.04,86400,35", "0.00,86400,3")
    assert "86,397 replies" in study(tmp_path, text).notes[0]


def test_mtr_loss_bound_covers_rounding_down(tmp_path):
    text = (INPUTS / "fping-mtr/mtr-day.txt").read_text().replace("0.0%", "0.1%")
    network = study(tmp_path, text).network
    assert network.loss == pytest.approx(0.001 / 2, rel=0.01)
    assert network.observed.loss_max > 0.0015 / 2


def test_merging_mtr_reports_preserves_the_mean(tmp_path):
    second = MTR.read_text().replace("5.0%   100   20.0  20.0  20.0  20.0", "5.0% 100 9 40 10 110")
    found = study(tmp_path, MTR.read_text() + second)
    assert "200 pings" in found.notes[0]
    assert found.network.latency == Latency(
        "quantiles", values=(0.005, 0.015, 0.055), shares=(0, 0.8, 1)
    )


@pytest.mark.parametrize(
    ("content", "complaint"),
    [
        (MTR.read_text() + "  3.|-- ???  100.0  100  0.0 0.0 0.0 0.0 0.0", "did not reach the"),
        (MTR.read_text().replace("Best", "Gmean"), "the last hop has no Best"),
        (MTR.read_text()[:-20], "expected a complete report"),
        (MTR.read_text().replace("5.0%", "nan%"), "invalid statistics for the last hop"),
        ('{"report": {"hubs": []}}', "has no hops"),
        ("x 0 33000\nh 0 127.0.0.1\n", "unsupported mtr format"),
        ('{"report": ', ":1: invalid JSON"),
        pytest.param('{"a":' * 100_000, "exceeds the limits", id="deep"),
        ('[{"Name": "a"}]', "expected the JSON of `mtr --json` or of Consul's"),
        ("[]", "fewer than two nodes have coordinates"),
        (HEAD.encode("utf-16-le"), "NUL characters"),
    ],
)
def test_unusable_files_are_rejected(tmp_path, content, complaint):
    with pytest.raises(UsageError, match=complaint):
        study(tmp_path, content)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_line_splitting_is_independent_of_chunk_boundaries(
    tmp_path, monkeypatch, encoding, newline
):
    monkeypatch.setattr(lines, "_CHUNK_BYTES", 3)
    expected = ["reçus", "", "ab", "c"]
    (tmp_path / "a").write_bytes("".join(line + newline for line in expected).encode(encoding))
    assert list(lines.read_lines(tmp_path / "a")) == expected


def test_colours_and_non_breaking_spaces_are_ignored(tmp_path):
    plain = (INPUTS / "ping-summary-not-matched/french.txt").read_text(encoding="utf-8")
    coloured = plain.replace("temps", "\x1b[01;31m\x1b[Ktemps\x1b[m").replace(" ", "\xa0")
    assert study(tmp_path, coloured) == study(tmp_path, plain)


def test_oversized_file_is_rejected_before_reading(tmp_path, monkeypatch):
    monkeypatch.setattr(lines, "FILE_BYTES_MAX", 10)
    with pytest.raises(UsageError, match="exceeds the limit of 10 bytes"):
        study(tmp_path, b"\0" * 11)


def test_memory_use_is_independent_of_file_size(tmp_path, monkeypatch):
    monkeypatch.setattr(lines, "_CHUNK_BYTES", 4096)
    path = tmp_path / "ping.txt"

    def peak(pings):
        path.write_text("\n".join([HEAD, *map(reply, range(1, pings + 1)), summary(pings, pings)]))
        tracemalloc.start()
        try:
            study_files([path])
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    small = peak(1_000)
    assert peak(5_000) - small < path.stat().st_size / 10


def test_consul_coordinates_are_compared_only_within_a_pool():
    nodes = json.loads(NODES.read_text())
    other = {**nodes[0], "Node": "far", "Segment": "beta"}
    assert len(read_consul([*nodes, other]).trips) == 3
    wan = read_consul([{"Datacenter": "eu", "Coordinates": nodes}])
    assert (len(wan.trips), wan.regions["app-1"]) == (3, "eu")


async def test_consul_is_recognized_and_gets_only_its_own_token():
    def consul(request):
        assert "X-Nomad-Token" not in request.headers or request.url.host == "nomad"
        assert "X-Consul-Token" not in request.headers or request.url.host == "consul"
        match request.url.host, request.url.path:
            case "nomad", "/v1/agent/health":
                return httpx.Response(200, json={"client": {}})
            case "consul", "/v1/agent/members":
                return httpx.Response(200, json=[])
            case "consul", "/v1/coordinate/nodes":
                if request.headers.get("X-Consul-Token") != "secret":
                    return httpx.Response(403, text="ACL not found")
                return httpx.Response(200, content=NODES.read_bytes())
        return httpx.Response(404)

    tokens = AgentTokens(nomad="other", consul="secret")
    async with httpx.AsyncClient(transport=httpx.MockTransport(consul)) as http:
        with pytest.raises(Unavailable, match="403 ACL not found"):
            await HttpEstimates(http, "http://consul", AgentTokens()).estimate()
        found = await HttpEstimates(http, "http://consul", tokens).estimate()
        assert list(found.trips.values()) == pytest.approx([0.00202] * 3, rel=0.001)
        with pytest.raises(Unavailable, match="serves no coordinates"):
            await HttpEstimates(http, "http://nomad", tokens).estimate()


@pytest.mark.real_clock
@pytest.mark.needs("ping", "fping", "mtr", "ip", "namespaces")
@pytest.mark.parametrize(
    ("command", "sent"),
    [
        ("ping -n -c 5 -i 0.2 -D -O 127.0.0.1", 5),
        ("ping -n -c 2 -i 0.2 ::1; ping -n -c 3 -i 0.2 ::1", 5),
        ("fping -c 5 -p 20 -D 127.0.0.1 127.0.0.2", 10),
        ("fping -C 5 -p 20 127.0.0.1 ::1", 10),
        ("fping -C 5 -p 20 -q 127.0.0.1", 5),
        ("fping -C 5 -p 20 -A -n 127.0.0.1", 5),
        ("mtr -n -c 1 -G 0.1 --report 127.0.0.1", 1),
        ("mtr -n -c 1 -G 0.1 --csv 127.0.0.1", 1),
        ("mtr -n -c 1 -G 0.1 --json 127.0.0.1", 1),
    ],
)
def test_output_of_real_ping_fping_and_mtr_is_parsed(tmp_path, command, sent):
    script = f"ip link set lo up; exec 2>&1; {command}"
    output = subprocess.check_output(sandboxed("sh", "-c", script), timeout=30)
    found = study(tmp_path, output)
    assert found.notes[0].startswith(f"{sent} ping")
    assert (found.network.loss, found.network.stalls, found.warnings) == (0, (), ())
