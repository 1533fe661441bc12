"""Parsing gossip settings from operators' configuration files."""

import re
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.scenario.run import run_file

INPUTS = Path(__file__).parent / "inputs"
PROBES = {"probe_interval": 2.0, "probe_timeout": 1.0}
GOSSIP = {"gossip_interval": 0.5, "retransmit_mult": 3}

CONSUL_HCL = """\
# gossip_lan { probe_interval = "9s" }
/* suspicion_mult = 9 */
datacenter = "dc1"
bind_addr  = "{{ GetInterfaceIP \\"eth0\\" }}"
retry_join = ["provider=aws tag_key=role tag_value=server",]
verify_incoming = true
acl = { enabled = true, tokens { agent = "secret" } }
service "web" { check { interval = "10s" } }
gossip_lan = {
  probe_interval = "2s" // slower
}
GOSSIP_LAN { probe_timeout = "1000ms" }
"""
CONSUL_HELM = """\
global: {name: consul}
server:
  enabled: true
  extraConfig: |
    {"gossip_lan": {"probe_interval": "2s", "probe_timeout": "1s"}}
"""
LOKI = """\
auth_enabled: false
ruler: {alertmanager_url: "http://alertmanager.monitoring.svc.cluster.local:9093"}
tracing: {endpoint: "tempo:4317"}
memberlist:
  join_members: [${SEED}, "loki.default.svc.cluster.local:7946"]
  bind_addr:
    - ${POD_IP}
  left_ingesters_timeout: 20s
  notify_interval: 1s
  gossip_nodes:
  gossip_interval: 500ms
  retransmit_factor: 3
"""
CONFIG_MAP = """\
kind: Service
spec: {ports: [{name: memberlist, port: 7946}]}
---
kind: ConfigMap
data:
  mimir.yaml: |
    memberlist:
      gossip_interval: 1s
      retransmit_factor: 3
---
kind: StatefulSet
args: ["-target=ingester", "-memberlist.join=dns+seeds", "-memberlist.gossip-interval=500ms"]
"""
LOKI_HELM = """\
memberlist:
  service: {publishNotReadyAddresses: false}
loki:
  extraMemberlistConfig: {gossip_interval: 500ms}
  structuredConfig:
    memberlist: {retransmit_factor: 3}
"""
MERGED = """\
shared: &shared {gossip_interval: 9s, retransmit_factor: 3}
memberlist: {<<: *shared, gossip_interval: 500ms}
"""
UNIT = """\
[Unit]
Description=Alertmanager
[Service]
; ExecStart=/usr/bin/alertmanager --cluster.probe-interval=9s
ExecStart=/usr/bin/alertmanager \\
  --cluster.peer=am-0.am.svc.cluster.local:9094 --cluster.peer-timeout=15s \\
  --cluster.probe-interval=2s \\
  --cluster.probe-timeout \\
    1s
"""
DEFAULTS = """\
#  --cluster.probe-interval=1s  Interval between random node probes.
ARGS="--cluster.listen-address= --cluster.probe-interval='2s' --cluster.probe-timeout=1s"
"""
POD = """\
containers:
  - args:
      - --cluster.advertise-address=[$(POD_IP)]:9094
      - "--cluster.probe-interval"
      - "2s"
      - --cluster.probe-timeout=1s  # was --cluster.probe-timeout=3s
"""
OPERATOR = """\
kind: Alertmanager
spec:
  clusterGossipInterval: 500ms
  additionalArgs:
    - name: cluster.probe-interval
      value: 2s
"""


@pytest.fixture
def read(tmp_path):
    def read(name, text, product=None):
        path = tmp_path / name
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return read_configuration(path, product and product_named(product))

    return read


def test_consul_sample_is_read():
    found = read_configuration(INPUTS / "consul.hcl")
    assert (found.product.name, found.profile, found.notes) == ("consul", "lan", ())
    assert found.settings == {**PROBES, "gossip_interval": 0.4, "suspicion_mult": 6}


def test_tempo_sample_is_read():
    found = read_configuration(INPUTS / "tempo.yaml")
    assert found.product.name == "tempo"
    assert found.settings == {
        "gossip_interval": 1.0,
        "gossip_nodes": 2,
        "retransmit_mult": 2,
        "push_pull_interval": 30.0,
        "tcp_timeout": 10.0,
    }


LOCAL_CONFIG = '{"gossip_lan": {"probe_interval": "2s", "probe_timeout": "1s"}}'
FILES = [
    ("compose.yml", f"environment: ['CONSUL_LOCAL_CONFIG={LOCAL_CONFIG}']", "consul", PROBES),
    (
        "pod.yaml",
        f"env: [{{name: CONSUL_LOCAL_CONFIG, value: '{LOCAL_CONFIG}'}}]",
        "consul",
        PROBES,
    ),
    ("flags.json", '{"cluster.tcp-timeout":"1m"}', "alertmanager", {"tcp_timeout": 60.0}),
    ("agent.hcl", CONSUL_HCL, "consul", PROBES),
    ("agent.conf", CONSUL_HCL, "consul", PROBES),
    ("a.json", '{"gossip_lan": [{"suspicion_mult": "6"}]}', "consul", {"suspicion_mult": 6}),
    ("a.json", '{"gossip_wan": {"gossip_nodes": 6}}', "consul-wan", {"gossip_nodes": 6}),
    ("a.hcl", 'reconnect_timeout = "8h"', "consul", {"reconnect_timeout": 28800.0}),
    ("values.yaml", CONSUL_HELM, "consul", PROBES),
    ("config.yaml", LOKI, "dskit", GOSSIP),
    ("config", LOKI, "dskit", GOSSIP),
    ("manifests.yaml", CONFIG_MAP, "mimir", GOSSIP),
    ("values.yaml", LOKI_HELM, "dskit", {**GOSSIP, "reconnect_interval": 90.0}),
    ("config.yml", MERGED, "dskit", GOSSIP),
    ("config.yaml", MERGED + "storage: {trace: {backend: s3}}", "tempo", GOSSIP),
    ("run.sh", "mimir -memberlist.compression-enabled -target=all", "mimir", {"compression": True}),
    ("am.service", UNIT, "alertmanager", PROBES),
    ("default", DEFAULTS, "alertmanager", PROBES),
    ("pod.yaml", POD, "alertmanager", PROBES),
    ("flags", "--cluster.probe-interval=2s\n--cluster.probe-timeout 1s\n", "alertmanager", PROBES),
    ("args.json", '["--cluster.tcp-timeout", "1m"]', "alertmanager", {"tcp_timeout": 60.0}),
    ("v.yaml", "extraArgs:\n  cluster.tcp-timeout: 1m\n", "alertmanager", {"tcp_timeout": 60.0}),
    ("am.yaml", OPERATOR, "alertmanager", {"gossip_interval": 0.5, "probe_interval": 2.0}),
]


@pytest.mark.parametrize(("name", "text", "product", "settings"), FILES, ids=range(len(FILES)))
def test_product_is_detected_and_unrelated_keys_are_ignored(read, name, text, product, settings):
    for data in (text, text.replace("\n", "\r\n").encode("utf-16"), text.encode("utf-8-sig")):
        found = read(name, data)
        assert (found.product.name, found.settings) == (product, settings)
        unknown = tuple(f"{key} is not simulated." for key in found.unsimulated)
        assert all(note.startswith("Assumed ") or note.endswith(unknown) for note in found.notes)
        assert all("memberlist" in key for key in found.unsimulated)


def test_ambiguous_file_reports_the_assumed_product(read):
    note = "Assumed Loki; specify the product if it is Mimir or Tempo."
    assert read("config.yaml", MERGED).notes == (note,)
    assert read("loki.yaml", MERGED).notes == read("config.yaml", MERGED, "tempo").notes == ()


@pytest.mark.parametrize(
    "product", [one for one in PRODUCTS if one.layout and one.settings], ids=lambda one: one.name
)
def test_rendered_settings_round_trip(read, product):
    defaults = product.values()
    settings = {
        name: not value if isinstance(value, bool) else value + 1
        for name in product.settings
        if isinstance(value := defaults[name], int | float) and name != "nack_fraction"
    }
    settings.pop("protocol_version", None)
    profile = product.profiles[-1 if product.layout.profile else 0]
    found = read("config", product.render(settings, profile), product.name)
    assert (found.settings, found.profile) == (settings, profile)


@pytest.mark.parametrize(
    ("name", "text", "given", "product"),
    [
        ("a.hcl", 'data_dir = "/data"\nserver = true', None, "consul"),
        ("a.hcl", 'datacenter = "dc1"', None, "consul"),
        ("a.hcl", 'reconnect_timeout = "0s"', None, "consul"),
        (
            "a.hcl",
            'datacenter = "a"\nserver { enabled = true }\nconsul { ssl = true }',
            None,
            "nomad",
        ),
        ("a.json", '{"node_name": "a", "event_handlers": ["a.sh"]}', None, "serf"),
        ("a.yaml", "auth_enabled: false\nmemberlist: {join_members: [a]}", None, "dskit"),
        ("a.yaml", "distributor: {receivers: {otlp: {a: b}}}", None, "tempo"),
        ("a.yml", "route: {receiver: a}\nreceivers: [{name: a}]", None, "alertmanager"),
        ("default", 'ARGS="--cluster.peer=a:9094"', None, "alertmanager"),
        ("cmd", "/usr/bin/alertmanager", None, "alertmanager"),
        ("empty.hcl", "", "consul", "consul"),
        ("empty.yaml", "# nothing\n", "loki", "dskit"),
    ],
)
def test_file_without_gossip_settings_uses_defaults(read, name, text, given, product):
    found = read(name, text, given)
    assert (found.product.name, found.settings) == (product, {})
    assert f"no gossip settings, so the defaults of {found.product.title} apply" in found.notes[0]


@pytest.mark.parametrize(
    ("name", "text", "ignored"),
    [
        ("consul.hcl", 'server = true\ngosip_lan { probe_interval = "2s" }', "probe_interval"),
        ("consul.json", '{"DebugConfig":\n{"GossipLANSuspicionMult": 6}}', "SuspicionMult"),
        ("alertmanager.yml", "alertmanager_cluster:\n  probe-timeout: 1s", "probe-timeout"),
    ],
)
def test_unparsed_setting_is_reported(read, name, text, ignored):
    defaults, note = read(name, text).notes
    assert "has no readable gossip settings" in defaults
    assert f"{name}:2: ignored {ignored}," in note


def test_alertmanager_yml_suggests_using_flags(read):
    assert "--cluster.* flags" in read("alertmanager.yml", "route: {receiver: a}").notes[0]


def test_syntax_error_includes_the_expected_format(read):
    with pytest.raises(UsageError, match=r"consul\.hcl\.j2:2:\d+: not HCL or JSON: "):
        read("consul.hcl.j2", "a = 1\n{% if x %}\ngossip_lan {}")


def test_wan_pool_detection_is_reported(read):
    (note,) = read("consul.hcl", "gossip_wan { gossip_nodes = 5 }").notes
    assert note.startswith("Assumed Consul's WAN pool; specify the product consul ")


def test_each_consul_pool_reads_its_own_block(read):
    text = (
        'gossip_lan { gossip_nodes = 4 }\ngossip_wan { gossip_nodes = 5 }\nreconnect_timeout = "9h"'
    )
    lan, wan = read("a.hcl", text), read("a.hcl", text, "consul-wan")
    assert lan.settings == {"gossip_nodes": 4, "reconnect_timeout": 32400.0}
    assert (wan.settings, wan.profile) == ({"gossip_nodes": 5}, "wan")
    assert re.search(r"a\.hcl:2: .*\(product consul-wan\)", lan.notes[0])


KEY = "cg8StVXbQJ0gPvMd9o7yrg=="
CONSUL_SERVER = f"""\
server = true
encrypt = "{KEY}"
encrypt_verify_incoming = false
verify_outgoing = false
advertise_addr = "192.0.2.1"
performance {{ raft_multiplier = 10 }}
autopilot {{ cleanup_dead_servers = false }}
"""


@pytest.mark.parametrize(
    ("text", "product", "settings"),
    [
        (
            CONSUL_SERVER,
            "consul",
            {
                "encrypt": True,
                "verify_incoming": False,
                "raft_multiplier": 10,
                "cleanup_dead_servers": False,
            },
        ),
        ('{"performance": [{"raft_multiplier": 1}]}', "consul", {"raft_multiplier": 1}),
        ('server = true\nencrypt = "${KEY}"', "consul", {"encrypt": True}),
        (
            f'server {{\nenabled = true\nraft_multiplier = 3\nencrypt = "{KEY}"\n}}',
            "nomad",
            {"raft_multiplier": 3, "encrypt": True},
        ),
    ],
    ids=range(4),
)
def test_raft_and_encryption_settings_are_read(read, text, product, settings):
    found = read("agent.hcl", text)
    assert (found.product.name, found.settings, found.notes) == (product, settings, ())


@pytest.mark.parametrize("on", ["sim", "model"])
def test_server_config_can_be_used_without_raft(tmp_path, on):
    (tmp_path / "a.hcl").write_text(CONSUL_SERVER)
    (tmp_path / "a.yaml").write_text("cluster: {config: a.hcl, start: converged}\nexpect: [agree]")
    result = run_file(tmp_path / "a.yaml", on)
    assert result.passed
    assert KEY.encode() not in result.to_json()


@pytest.mark.parametrize(
    ("product", "text", "note"),
    [
        (
            "consul",
            'leave_on_terminate = true\nautopilot { last_contact_threshold = "1s" }',
            ":2: autopilot.last_contact_threshold is not simulated.",
        ),
        ("nomad", "server { raft_trailing_logs = 1 }", "raft_trailing_logs is not simulated."),
        ("serf", '{"enable_compression": false}', "enable_compression is not simulated."),
        ("mimir", "mimir -memberlist.zone-aware-routing.enabled", "enabled is not simulated."),
        ("alertmanager", "am --cluster.tls-config=a.yml", "tls-config is not simulated."),
        ("swimnomad", "gossip { scale = 2 }", "gossip.scale is not simulated."),
        ("consul", "raft_multiplier = 1", "ignored raft_multiplier, which is misplaced"),
        ("nomad", "performance { raft_multiplier = 1 }", "is a setting of Consul"),
    ],
)
def test_relevant_setting_is_never_silently_dropped(read, product, text, note):
    assert note in " ".join(read("config", text, product).notes)


def test_later_files_in_a_directory_take_precedence(tmp_path):
    (tmp_path / "10-base.hcl").write_text(
        'gossip_lan { probe_interval = "5s", probe_timeout = "1s" }'
    )
    (tmp_path / "20-site.json").write_text('{"gossip_lan": {"probe_interval": "2s"}}')
    (tmp_path / "30-old.hcl.bak").write_text('gossip_lan { probe_interval = "9s" }')
    assert read_configuration(tmp_path).settings == PROBES


@pytest.mark.parametrize(
    ("text", "settings", "note"),
    [
        (
            "memberlist:\n  gossip_nodes: ${N:-5}",
            {"gossip_nodes": 5},
            ":2: assumed that $N is unset",
        ),
        ("memberlist: {gossip_nodes: ${N:5}}", {"gossip_nodes": 5}, "gossip_nodes is 5"),
        ("memberlist:\n  tls_enabled: true", {}, ":2: memberlist.tls_enabled is not simulated"),
        ("config: |\n  {{- if .x }}\n  memberlist:\n    a: b\n", {}, ":1: skipped a template"),
    ],
)
def test_assumptions_are_reported(read, text, settings, note):
    found = read("loki.yaml", text)
    assert found.settings == settings
    assert note in found.notes[-1]


@pytest.mark.parametrize(
    ("name", "text", "given", "message"),
    [
        (
            "a.yaml",
            "memberlist:\n  probe_interval: 1s",
            "loki",
            ":2: Loki has no setting 'probe_interval'",
        ),
        (
            "a.yaml",
            "memberlist: {retransmit_mult: 1}",
            None,
            "no setting 'retransmit_mult'; it has gossip_interval",
        ),
        ("a.yaml", "memberlist: {gosip_nodes: 1}", None, "did you mean 'gossip_nodes'?"),
        (
            "a.hcl",
            "gossip_lan { indirect_checks = 1 }",
            None,
            ":1: Consul has no setting 'indirect_checks'",
        ),
        ("a.hcl", "gossip_lan { anything = 1 }", None, "Consul has no setting 'anything'"),
        ("a.yaml", "memberlist:\n\u00a0\u00a0gossip_nodes: 1", "loki", "must be inside memberlist"),
        ("a.hcl", "suspicion_mult = 6", "consul", "suspicion_mult must be inside gossip_lan"),
        (
            "a.hcl",
            "gossip_lan { gossip_nodes = 1 }",
            "nomad",
            "Nomad has no setting 'gossip_nodes'",
        ),
        (
            "nomad.hcl",
            "server { enabled = true }\ngossip_lan { gossip_nodes = 1 }",
            None,
            ":2: Nomad has no",
        ),
        (
            "a.json",
            '{"probe_interval": "1s"}',
            "serf",
            "Serf agent has no setting 'probe_interval'",
        ),
        ("a.json", '{"profile": "fast"}', "serf", "expected lan or wan or local, got 'fast'"),
        (
            "a",
            "am --cluster.suspicion-mult=6",
            None,
            "Alertmanager has no setting 'suspicion-mult'",
        ),
        (
            "a.yaml",
            "memberlist: {gossip_nodes: 1}",
            "consul",
            "a setting of Loki, not of Consul",
        ),
        (
            "a.hcl",
            "gossip_lan { probe_interval = 2 }",
            None,
            ":1: probe_interval: '2' is not a duration",
        ),
        ("a.hcl", 'gossip_lan { probe_interval = "1,5s" }', None, "'1,5s' is not a duration"),
        ("a", "--cluster.probe-interval=1,5s", None, "is not a duration"),
        ("a", "--cluster.probe-interval", None, "'' is not a duration"),
        ("a.hcl", 'gossip_lan { probe_timeout = "-1s" }', None, "expected 0, or 1ms to 8760h"),
        ("a.hcl", "gossip_lan { suspicion_mult = 0 }", None, "expected 1 or more"),
        (
            "a.hcl",
            "gossip_lan { suspicion_mult = 1.5 }",
            None,
            "expected a whole number, got '1.5'",
        ),
        (
            "a.yaml",
            "memberlist:\n  gossip_nodes: ${N}",
            None,
            ":2: gossip_nodes: the value of $N is unknown",
        ),
        ("a.yaml", "memberlist:\n  gossip_nodes: {{ .Values.n }}", None, "expected a whole number"),
        (
            "a",
            "--cluster.tcp-timeout=1s\n--cluster.tcp-timeout=2s",
            None,
            ":2: tcp-timeout has a different value at",
        ),
        (
            "a.hcl",
            '\ngossip_lan { probe_interval = "2s"',
            None,
            "a.hcl:2:35: not HCL or JSON: object expected",
        ),
        ("a.conf", 'a="b"\ngossip_lan { probe_interval = 2s }', None, "a.conf:2:34: "),
        ("a.conf", "memberlist:\n\tgossip_nodes: 1\nb: [", None, ":2:1: not YAML"),
        ("a.yaml", "memberlist:gossip_nodes:1", "loki", "expected keys and values"),
        ("a.json", '// x\n{"gossip_lan": {}}', None, "a.json:1:1: not HCL or JSON: JSON does not"),
        ("a.json.j2", '{"gossip_lan": {{ x }}}', None, "this is a template"),
        ("a.yaml", "a: 1\n{% if x %}\nb: 2", "loki", "a.yaml:2:2: not YAML: this is a template"),
        ("a.yaml", "a: 1\n{{- if .x }}\nb: 2", "loki", "not YAML: this is a template"),
        ("a.yaml", "a: &a [*a]", "loki", "appears inside its own anchor"),
        ("a.txt", "Dear team,\nplease see below.\n", "consul", "a.txt:1:10: "),
        ("a.yaml", "colour: blue", None, "cannot detect the product"),
        ("a.hcl", "", "memberlist", "the configuration of memberlist cannot be read"),
        ("a.hcl", b"\x7fELF\0\0", None, "NUL characters"),
        pytest.param("a.hcl", "#" * (2**20 + 1), None, "is larger than", id="large"),
    ],
)
def test_error_includes_location_and_cause(read, name, text, given, message):
    with pytest.raises(UsageError, match=re.escape(message)):
        read(name, text, given)


@pytest.mark.parametrize(
    ("name", "text", "key", "assumed"),
    [
        ("loki.yaml", "memberlist: {packet_dial_timeout: ${DIAL}}", "packet_dial_timeout", "2s"),
        ("mimir", "mimir -memberlist.max-concurrent-writes=$N", "max-concurrent-writes", "5"),
        ("consul.hcl", 'performance { raft_multiplier = "${MULT}" }', "raft_multiplier", "5"),
        ("consul.hcl", "performance { raft_multiplier = 0 }", "raft_multiplier", "5"),
        ("consul.hcl", "performance { raft_multiplier = 12 }", "raft_multiplier", "5"),
        ("consul.hcl", "raft_protocol = 1", "raft_protocol", "3"),
        ("consul.hcl", 'raft_protocol = "${V:-CANARY}"', "raft_protocol", "3"),
        ("consul.hcl", 'encrypt_verify_incoming = "{{ x }}"', "encrypt_verify_incoming", "true"),
        ("nomad.hcl", "server { raft_multiplier = 12 }", "raft_multiplier", "1"),
    ],
)
def test_unusable_raft_or_tcp_value_gets_the_default_and_a_note(
    read, tmp_path, caplog, name, text, key, assumed
):
    found = read(name, text)
    (note,) = found.notes
    assert note.startswith(f"{tmp_path / name}:1: {key} has ")
    assert note.endswith(f"; assumed the default, {assumed}.")
    assert "CANARY" not in note
    assert found.product.values(found.settings) == found.product.values()
    (tmp_path / "s.yaml").write_text(f"cluster: {{nodes: 3, config: {name}}}\nduration: 1s\n")
    assert run_file(tmp_path / "s.yaml").passed
    assert note in caplog.text


def test_other_settings_are_read_next_to_an_unusable_value(read):
    text = 'gossip_lan { suspicion_mult = 5 }\nencrypt = "${K}"\nraft_protocol = "${V}"'
    expected = {"suspicion_mult": 5, "encrypt": True, "raft_protocol": 3}
    assert read("consul.hcl", text).settings == expected


def test_zero_selects_nomads_default_without_a_warning(read):
    found = read("nomad.hcl", "server { raft_multiplier = 0\nraft_protocol = 2 }")
    assert (found.settings, found.notes) == ({"raft_protocol": 2}, ())


def test_last_of_two_raft_values_applies(read):
    found = read("consul.hcl", "raft_protocol = 3\nraft_protocol = 2")
    assert found.settings == {"raft_protocol": 2}
    assert re.search(r":2: raft_protocol has a different value at .*:1; assumed 2", found.notes[0])
