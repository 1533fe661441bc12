"""The schema covers every key in Nomad's configuration reference, with its type."""

import re
from pathlib import Path

import pytest

import swimnomad
from swimnomad.base.hcl import parse
from swimnomad.errors import ConfigError
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.schema import READ_HERE, idle_keys
from swimnomad.nomad.config.settings import KEYS, read_settings

REFERENCE = """
region = "eu"
datacenter = "ams"
name = "n1"
data_dir = "/tmp/n"
plugin_dir = "/tmp/p"
bind_addr = "127.0.0.1"
log_level = "WARN"
log_json = true
log_file = "/tmp/n.log"
log_rotate_bytes = 1048576
log_rotate_duration = "12h"
log_rotate_max_files = 5
enable_syslog = false
syslog_facility = "LOCAL1"
enable_debug = false
leave_on_interrupt = false
leave_on_terminate = true
disable_anonymous_signature = true
disable_update_check = true
http_api_response_headers { "Access-Control-Allow-Origin" = "*" }
ports { http = 5646 rpc = 5647 serf = 5648 }
addresses { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }
advertise { http = "127.0.0.1" rpc = "127.0.0.1:5647" serf = "127.0.0.1:5648" }
limits {
  https_handshake_timeout = "5s"
  http_max_conns_per_client = 100
  rpc_handshake_timeout = "5s"
  rpc_max_conns_per_client = 100
}
server {
  enabled = true
  authoritative_region = "eu"
  bootstrap_expect = 3
  data_dir = "/tmp/n/server"
  enabled_schedulers = ["service", "batch"]
  enable_event_broker = false
  encrypt = "cg8StVXbQJ0gPvMd9o7yrg=="
  event_buffer_size = 10
  node_gc_threshold = "24h"
  job_gc_interval = "5m"
  job_gc_threshold = "4h"
  eval_gc_threshold = "1h"
  deployment_gc_threshold = "1h"
  csi_volume_claim_gc_threshold = "1h"
  csi_plugin_gc_threshold = "1h"
  heartbeat_grace = "10s"
  min_heartbeat_ttl = "10s"
  max_heartbeats_per_second = 50.0
  non_voting_server = false
  num_schedulers = 2
  protocol_version = 1
  raft_protocol = 3
  raft_multiplier = 1
  redundancy_zone = "a"
  rejoin_after_leave = false
  upgrade_version = "1.0.0"
  server_join {
    retry_join = ["127.0.0.1"]
    retry_max = 3
    retry_interval = "15s"
  }
  default_scheduler_config {
    scheduler_algorithm = "spread"
    preemption_config {
      batch_scheduler_enabled = true
      system_scheduler_enabled = true
      service_scheduler_enabled = true
    }
  }
}
client {
  enabled = true
  alloc_dir = "/tmp/n/alloc"
  state_dir = "/tmp/n/client"
  chroot_env { "/bin" = "/bin" }
  max_kill_timeout = "30s"
  disable_remote_exec = false
  meta { owner = "ops" count = 3 }
  network_interface = "eth0"
  network_speed = 100
  cpu_total_compute = 1000
  memory_total_mb = 1000
  node_class = "small"
  options { "driver.allowlist" = "docker" }
  reserved { cpu = 1 memory = 1 disk = 1 reserved_ports = "22,80,8500-8600" }
  servers = ["127.0.0.1:4647"]
  server_join { retry_join = ["127.0.0.1"] retry_max = 3 retry_interval = "15s" }
  client_min_port = 14000
  client_max_port = 14512
  gc_interval = "1m"
  gc_disk_usage_threshold = 80
  gc_inode_usage_threshold = 70
  gc_max_allocs = 50
  gc_parallel_destroys = 2
  no_host_uuid = true
  cni_path = "/opt/cni/bin"
  cni_config_dir = "/opt/cni/config"
  bridge_network_name = "nomad"
  bridge_network_subnet = "172.26.64.0/20"
  bind_wildcard_default_host_network = true
  template {
    function_denylist = ["plugin"]
    function_blacklist = ["plugin"]
    disable_file_sandbox = false
  }
  host_volume "ca-certificates" { path = "/etc/ssl/certs" read_only = true }
  host_network "public" { cidr = "203.0.113.0/24" interface = "eth1" reserved_ports = "22" }
  stats { data_points = 35 }
}
acl { enabled = true token_ttl = "30s" policy_ttl = "30s" replication_token = "" }
audit {
  enabled = true
  sink "audit" {
    type = "file"
    delivery_guarantee = "enforced"
    format = "json"
    path = "/var/log/audit.log"
    rotate_bytes = 100
    rotate_duration = "24h"
    rotate_max_files = 10
  }
  filter "default" {
    type = "HTTPEvent"
    endpoints = ["/v1/metrics"]
    stages = ["*"]
    operations = ["GET"]
  }
}
autopilot {
  cleanup_dead_servers = true
  last_contact_threshold = "200ms"
  max_trailing_logs = 250
  min_quorum = 3
  server_stabilization_time = "10s"
  enable_redundancy_zones = false
  disable_upgrade_migration = false
  enable_custom_upgrades = false
}
consul {
  address = "127.0.0.1:8500"
  grpc_address = "127.0.0.1:8502"
  allow_unauthenticated = true
  auth = "user:pass"
  auto_advertise = false
  ca_file = "/ca"
  cert_file = "/cert"
  checks_use_advertise = false
  client_auto_join = false
  client_service_name = "nomad-client"
  client_http_check_name = "a"
  key_file = "/key"
  namespace = "n"
  server_service_name = "nomad"
  server_http_check_name = "a"
  server_serf_check_name = "b"
  server_rpc_check_name = "c"
  server_auto_join = false
  share_ssl = true
  ssl = false
  tags = ["a"]
  timeout = "5s"
  token = "t"
  verify_ssl = true
}
plugin "docker" { args = ["-v"] config { allow_privileged = true volumes { enabled = true } } }
plugin "raw_exec" { config { enabled = true } }
sentinel { import "custom" { path = "/usr/bin/x" args = ["-v"] } }
telemetry {
  disable_hostname = true
  collection_interval = "1s"
  use_node_name = false
  publish_allocation_metrics = true
  publish_node_metrics = true
  filter_default = true
  prefix_filter = ["+nomad.raft"]
  disable_dispatched_job_summary_metrics = false
  statsite_address = "127.0.0.1:8125"
  statsd_address = "127.0.0.1:8125"
  datadog_address = "127.0.0.1:8125"
  datadog_tags = ["a:b"]
  prometheus_metrics = true
  circonus_api_token = "x"
  circonus_api_app = "nomad"
  circonus_api_url = "https://api.circonus.example/v2"
  circonus_submission_interval = "10s"
  circonus_submission_url = "https://x.example"
  circonus_check_id = "1"
  circonus_check_force_metric_activation = false
  circonus_check_instance_id = "a:b"
  circonus_check_search_tag = "a:b"
  circonus_check_display_name = "a"
  circonus_check_tags = "a:b"
  circonus_broker_id = "1"
  circonus_broker_select_tag = "a:b"
}
tls {
  http = false
  rpc = false
  ca_file = "/ca.pem"
  cert_file = "/cert.pem"
  key_file = "/key.pem"
  rpc_upgrade_mode = false
  tls_cipher_suites = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
  tls_min_version = "tls12"
  tls_prefer_server_cipher_suites = false
  verify_https_client = false
  verify_server_hostname = false
}
vault {
  address = "https://vault.service.consul:8200"
  allow_unauthenticated = true
  enabled = false
  create_from_role = "nomad-cluster"
  task_token_ttl = "72h"
  ca_file = "/ca"
  ca_path = "/ca/"
  cert_file = "/cert"
  key_file = "/key"
  namespace = "n"
  tls_server_name = "vault"
  tls_skip_verify = false
  token = "t"
}
"""
"""Every key in the Nomad 1.0.4 reference, plus undocumented keys from its source."""

LATER = """
log_include_location = true
ui { enabled = true consul { ui_url = "https://consul.example/ui" } label { text = "staging" } }
server { enabled = true license_path = "/l" job_max_priority = 100 raft_trailing_logs = 10 }
client {
  node_pool = "default"
  min_dynamic_port = 20000
  artifact { http_read_timeout = "30m" }
  drain_on_shutdown { deadline = "1h" force = false }
  template { max_stale = "5m" wait { min = "5s" max = "10s" } }
}
consul { service_identity { aud = ["consul.io"] ttl = "1h" } }
vault { jwt_auth_backend_path = "jwt" default_identity { aud = ["vault.io"] ttl = "1h" } }
rpc { keep_alive_interval = "30s" }
keyring "awskms" { active = true }
"""


def write(folder: Path, text: str) -> str:
    path = folder / "agent.hcl"
    path.write_text(text)
    return str(path)


def test_all_reference_keys_are_accepted(tmp_path: Path) -> None:
    config = load_config([write(tmp_path, REFERENCE)]).config
    assert config.log_rotate_max_files == 5
    assert config.foreign["client.host_volume"] == {
        "ca-certificates": {"path": "/etc/ssl/certs", "read_only": True}
    }


def test_every_nomad_key_appears_in_reference() -> None:
    given, _ = read_settings(parse(REFERENCE), "x")
    old_joins = ("start_join", "retry_join", "retry_max", "retry_interval")
    missing = {path for path, key in KEYS.items() if key.shown} - set(given)
    assert {path for path in missing if not path.endswith(old_joins)} == set()


def test_keys_from_newer_versions_are_accepted(tmp_path: Path) -> None:
    config = load_config([write(tmp_path, LATER)]).config
    assert config.rpc.connections_max == 4096
    assert "ui" in config.foreign


@pytest.mark.parametrize(
    ("text", "idle"),
    [
        ("consul { enabled = true }", "consul.enabled"),
        ('consul { grpc_ca_file = "/ca.pem" }', "consul.grpc_ca_file"),
        ("consul { client_failures_before_warning = 0 }", "consul.client_failures_before_warning"),
        ("vault { retry { attempts = 3 } }", "vault.retry"),
        ("sentinel { trace = [1] }", "sentinel.trace"),
        (
            'client { template { Use_Client_Consul_Token = "" } }',
            "client.template.use_client_consul_token",
        ),
        ('client { log_file = "/a.log" }', "client.log_file"),
        ('server { log_file = "/a.log" }', "server.log_file"),
    ],
)
def test_nomad_1_11_keys_are_listed_as_ignored(tmp_path: Path, text: str, idle: str) -> None:
    config = load_config([write(tmp_path, text)], {"server.enabled": True}).config
    assert list(idle_keys(config.foreign)) == [idle]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('server { node_gc_threshold = "1d" }', "server.node_gc_threshold can't parse time dur"),
        ('\nclient { host_volume "a" { path = [] } }', "client.host_volume.a.path is a list; "),
        (
            'client { host_volume "a" { read_only = "perhaps" } }',
            'client.host_volume.a.read_only is "perhaps"; expected true or false',
        ),
        ("plugin = 5", "plugin is 5; expected a block"),
        ('plugin "docker" { args = "x" }', 'plugin.docker.args is "x"; expected a list'),
        (
            'server { default_scheduler_config { scheduler_algorithm = "spred" } }',
            "server.default_scheduler_config.scheduler_algorithm is 'spred'; "
            "expected one of binpack, spread; did you mean 'spread'?",
        ),
        ("ui = true", "ui is true; expected a block"),
        ("consul { ssl = 5 }", "consul.ssl is 5; expected true or false"),
        ("limits { rpc_max_conns = 1 }", "limits unexpected keys rpc_max_conns; did you mean "),
    ],
)
def test_types_are_checked_in_ignored_blocks(text: str, problem: str) -> None:
    with pytest.raises(ConfigError) as caught:
        read_settings(parse(text), "a.hcl")
    line = 1 + text.count("\n")
    assert str(caught.value).startswith(f"a.hcl:{line}: {problem}")


def test_booleans_are_accepted_for_documented_string_fields() -> None:
    text = "telemetry { circonus_check_force_metric_activation = true }"
    settings, _ = read_settings(parse(text), "x")
    assert settings == {"telemetry.circonus_check_force_metric_activation": "true"}


def test_json_named_block_lists_match_hcl_blocks() -> None:
    hcl = 'plugin "a" { config { x = 1 } }\nplugin "b" { config { } }'
    json = '{"plugin": [{"a": [{"config": {"x": 1}}]}, {"b": {"config": {}}}]}'
    assert read_settings(parse(hcl), "x")[0] == read_settings(parse(json), "x")[0]


def test_used_keys_are_not_listed_as_ignored() -> None:
    """Code that reads a key from `foreign` must list it in `READ_HERE`."""
    package = Path(swimnomad.__file__).parent
    sources = [
        path.read_text()
        for path in package.rglob("*.py")
        if path.name not in ("self_config.py", "rules.py", "schema.py", "nomad_flags.py")
        # Product descriptions refer to real Nomad keys that our agent does not read.
        and not path.is_relative_to(package / "products")
    ]
    named = {name for text in sources for name in re.findall(r'"([a-z]+\.[a-z_]+)"', text)}
    foreign = {path for path, key in KEYS.items() if not key.ours}
    assert {path for path in named & foreign if not path.startswith(READ_HERE)} == set()
    assert list(idle_keys(["server.node_gc_threshold", "ui", "client.meta"])) == ["ui"]
