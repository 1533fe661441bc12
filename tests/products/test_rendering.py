"""Rendering settings in each product's syntax."""

import pytest

from swimnomad.errors import UsageError
from swimnomad.nomad.config.load import load_config
from swimnomad.products.catalog import product_named

PROBES = {"probe_interval": 2, "probe_timeout": 0.75}


@pytest.mark.parametrize(
    ("product", "settings", "profile", "lines"),
    [
        (
            "consul-wan",
            {"gossip_nodes": 4, "reconnect_timeout": 28800.0},
            None,
            ["gossip_wan {", "  gossip_nodes = 4", "}", 'reconnect_timeout_wan = "8h0m0s"'],
        ),
        (
            "mimir",
            {"retransmit_mult": 2, "stream_timeout": 10.0, "compression": False},
            None,
            [
                "memberlist:",
                "  retransmit_factor: 2",
                "  stream_timeout: 10s",
                "  compression_enabled: false",
            ],
        ),
        (
            "alertmanager",
            PROBES,
            None,
            ["--cluster.probe-interval=2s", "--cluster.probe-timeout=750ms"],
        ),
        (
            "memberlist",
            {**PROBES, "stream_pings": False},
            "local",
            [
                "config := memberlist.DefaultLocalConfig()",
                "config.ProbeInterval = 2 * time.Second",
                "config.ProbeTimeout = 750 * time.Millisecond",
                "config.DisableTcpPings = true",
            ],
        ),
        (
            "serf-library",
            {"reconnect_interval": 1.0, "gossip_nodes": 4},
            "wan",
            [
                "config := serf.DefaultConfig()",
                "config.MemberlistConfig = memberlist.DefaultWANConfig()",
                "config.MemberlistConfig.GossipNodes = 4",
                "config.ReconnectInterval = time.Second",
            ],
        ),
        ("metallb", {}, "wan", ["--ml-wan-config"]),
        ("consul", {}, None, []),
        ("nomad", {}, None, []),
    ],
)
def test_only_the_given_settings_are_rendered(product, settings, profile, lines):
    assert product_named(product).render(settings, profile).splitlines() == lines


def test_our_agent_accepts_its_rendered_settings(tmp_path):
    path = tmp_path / "agent.hcl"
    path.write_text(product_named("swimnomad").render(PROBES, "lan"))
    swim = load_config([str(path)], dev=True).config.serf_config().swim
    assert (swim.probe_interval, swim.probe_timeout, swim.suspicion_mult) == (2, 0.75, 4)


def test_unsupported_settings_are_never_rendered():
    with pytest.raises(UsageError, match="Tempo has no setting 'probe_interval'"):
        product_named("tempo").render(PROBES)
    with pytest.raises(UsageError, match="Nomad has no profile 'lan'; expected wan"):
        product_named("nomad").render({}, "lan")
