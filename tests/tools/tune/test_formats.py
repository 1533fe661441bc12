"""Settings as other programs take them."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from swimnomad.nomad.config.load import load_config
from swimnomad.tools.tune.formats import FORMATS
from swimnomad.tools.tune.timings import CHOICES, Timings, timings_from, timings_of

QUICK = Timings(
    gossip_interval=0.2,
    gossip_nodes=4,
    probe_interval=1.5,
    probe_timeout=0.75,
    retransmit_mult=4,
    suspicion_mult=6,
)


def test_consul_takes_a_block() -> None:
    consul = FORMATS["consul"](QUICK, "wan")
    assert consul.startswith("gossip_wan {\n")
    assert '  probe_interval  = "1.5s"\n' in consul


def test_our_agents_take_a_block(tmp_path: Path) -> None:
    path = tmp_path / "agent.hcl"
    path.write_text(FORMATS["swimnomad"](QUICK, "lan"))
    config = load_config([str(path)], dev=True).config
    swim = config.serf_config().swim
    assert Timings(**{name: getattr(swim, name) for name in CHOICES}) == QUICK


def test_go_programs_take_statements() -> None:
    memberlist = FORMATS["memberlist"](QUICK, "lan")
    assert "config := memberlist.DefaultLANConfig()\n" in memberlist
    assert "config.ProbeInterval = 1500 * time.Millisecond\n" in memberlist
    serf = FORMATS["serf"](QUICK, "wan")
    assert "config.MemberlistConfig = memberlist.DefaultWANConfig()\n" in serf
    assert "config.MemberlistConfig.GossipNodes = 4\n" in serf
    whole = FORMATS["memberlist"](timings_of("wan"), "wan")
    assert "config.ProbeInterval = 5 * time.Second\n" in whole


def test_smaller_clusters_have_the_suspicions_of_large_ones() -> None:
    assert QUICK.settings_in(50, 50) == QUICK.settings
    changed = QUICK.settings_in(1000, 20)
    assert changed["suspicion_min_fixed"] == pytest.approx(27)
    assert "suspicion_confirmations" not in changed
    # Six accusers are needed in the real cluster, and there are five others in the small one.
    patient = msgspec.structs.replace(QUICK, suspicion_mult=8)
    assert patient.settings_in(50, 7)["suspicion_confirmations"] == 5


def test_a_timeout_leaves_time_for_indirect_probes() -> None:
    values = {name: choices[-1] for name, choices in CHOICES.items()}
    timings = timings_from({**values, "probe_interval": 0.5, "probe_timeout": 3.0})
    assert timings.probe_timeout == pytest.approx(0.3)
