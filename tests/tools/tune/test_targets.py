"""Reading tuning targets from options and files."""

from pathlib import Path

import pytest

from swimnomad.base.latency import Latency
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.tools.tune.limits import check_possible
from swimnomad.tools.tune.targets import MONTH, read_targets

TARGET = {"members": "20", "detect-within": "10s"}


def test_targets_are_read_from_options() -> None:
    targets = read_targets(
        None,
        {
            **TARGET,
            "latency": "80ms",
            "loss": "1%",
            "stalls": "5s/10m",
            "false-positives": "2/month",
            "bandwidth": "2kB",
        },
    )
    assert targets.members == 20
    assert targets.detect_within == 10
    assert targets.false_positives == pytest.approx(2 / MONTH)
    assert targets.bandwidth == 2000
    assert targets.profile == "wan"  # selected for this latency
    assert targets.network.latency == Latency("constant", 0.08)
    (stall,) = targets.network.stalls
    assert (stall.every, stall.lasting.a, stall.of) == (600, 5, "all")


def test_options_override_the_file(tmp_path: Path) -> None:
    path = tmp_path / "targets.yaml"
    (tmp_path / "office.yaml").write_text("latency: 3ms\n")
    path.write_text("members: 50\nnetwork: office.yaml\ndetect-within: 30s\n")
    assert read_targets(path, {}).network.latency == Latency("constant", 0.003)
    changed = read_targets(path, {"members": "60", "latency": "7ms"})
    assert changed.members == 60
    assert changed.network.latency == Latency("constant", 0.007)
    assert changed.detect_within == 30


@pytest.mark.parametrize(
    ("options", "found"),
    [
        ({"members": "20"}, "no target given"),
        ({"detect-within": "5s"}, "--members is required"),
        ({**TARGET, "members": "2"}, "--members: expected 3 to 100000 members, got 2"),
        ({**TARGET, "latency": "5"}, "--latency: expected a duration"),
        ({**TARGET, "stalls": "5s"}, "--stalls: expected DURATION/INTERVAL"),
        ({**TARGET, "stalls": "10m/5s"}, "less than the interval"),
        ({**TARGET, "stalls": "{for: 5s, evry: 1m}"}, "did you mean 'every'?"),
        ({**TARGET, "false-positives": "1/mont"}, "did you mean 'month'?"),
        ({**TARGET, "false-positives": "0/month"}, "no settings can guarantee zero"),
        ({**TARGET, "bandwidth": "2"}, "--bandwidth: expected a size or a rate"),
        ({**TARGET, "loss": "1%\nmembers: 7"}, "expected a single value"),
        ({**TARGET, "loss": "1%", "network": "data-centre"}, "loss and network cannot be combined"),
    ],
)
def test_invalid_options_are_rejected(options: dict[str, str], found: str) -> None:
    with pytest.raises(UsageError) as refused:
        read_targets(None, options)
    assert found in str(refused.value)
    assert "\n" not in str(refused.value)


def test_saved_file_may_have_the_key_false_verdicts(tmp_path: Path) -> None:
    path = tmp_path / "targets.yaml"
    for key in ("false-positives", "false-verdicts"):
        path.write_text(f"members: 5\n{key}: 2/month\n")
        assert read_targets(path, {}).false_positives == pytest.approx(2 / MONTH)
    path.write_text("members: 5\nfalse-positives: 2/month\nfalse-verdicts: 1/month\n")
    with pytest.raises(SwimnomadError, match="false-positives is set twice"):
        read_targets(path, {})


def test_configuration_path_is_relative_to_the_targets_file(tmp_path: Path) -> None:
    (tmp_path / "agent.hcl").write_text('gossip_wan {\n  probe_interval = "7s"\n}\n')
    path = tmp_path / "targets.yaml"
    path.write_text("product: consul\ncurrent: agent.hcl\nprofile: wan\nmembers: 5\n")
    targets = read_targets(path, {})
    assert (targets.product, targets.baseline) == ("consul-wan", "current")
    assert (targets.current.probe_interval, targets.current.suspicion_mult) == (7, 6)


def test_explicit_product_keeps_its_profile_on_a_slow_network() -> None:
    targets = read_targets(None, {**TARGET, "product": "consul", "latency": "80ms"})
    assert (targets.product, targets.profile) == ("consul", "lan")


def test_a_malformed_targets_file_is_not_read_as_a_configuration(tmp_path: Path) -> None:
    path = tmp_path / "consul.yaml"
    path.write_text("members: 5\nloss: [1%\n")
    with pytest.raises(SwimnomadError, match=r"consul\.yaml:3:1: "):
        read_targets(path, {})


def test_file_errors_include_the_line_number(tmp_path: Path) -> None:
    path = tmp_path / "targets.yaml"
    path.write_bytes(b"\xef\xbb\xbfmembers: 5\r\nlatncy: 5ms\r\n")
    with pytest.raises(
        SwimnomadError, match=r"yaml:2: latncy: unknown key.*did you mean 'latency'"
    ):
        read_targets(path, {})


def test_impossible_targets_are_rejected_before_any_run() -> None:
    with pytest.raises(UsageError, match="the fastest settings"):
        check_possible(read_targets(None, {"members": "200", "detect-within": "500ms"}))
    stalls = {"stalls": "{for: 5s, every: 10m, of: one}", "false-positives": "1/month"}
    with pytest.raises(UsageError, match="indistinguishable from a crash"):
        check_possible(read_targets(None, {"members": "20", "detect-within": "4s", **stalls}))
    check_possible(read_targets(None, {"members": "20", "detect-within": "12s", **stalls}))


def test_a_perfect_network_is_stated_as_an_assumption() -> None:
    (note,) = read_targets(None, TARGET).assumptions
    assert note.startswith("Assumed a network without loss or stalls")
    assert read_targets(None, {**TARGET, "loss": "1%"}).assumptions == ()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("latency: 1ms\nobserved: {for: 1h}", "is a measured network; pass it with --network"),
        ("detect_within: 20s", "did you mean 'detect-within'"),
    ],
)
def test_near_miss_targets_file_error_suggests_a_fix(tmp_path, text, message) -> None:
    path = tmp_path / "file.yaml"
    path.write_text(text)
    with pytest.raises(UsageError, match=message):
        read_targets(path, {})
