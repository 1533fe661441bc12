region = "us"
data_dir = "/data/nomad"
bind_addr = "10.20.0.5"
log_json = true
enable_debug = true

server {
  enabled = true
  bootstrap_expect = 3
  start_join = ["10.20.0.6"]
}

telemetry {
  statsite_address     = "statsite.example.org:8125"
  statsd_address       = "127.0.0.1:8125"
  datadog_address      = "localhost:8125"
  datadog_tags         = ["env:prod"]
  disable_hostname     = true
  collection_interval  = "1s"
  use_node_name        = false
  prometheus_metrics   = true
  filter_default       = false
  prefix_filter        = ["+nomad.client", "-nomad.broker"]
}

autopilot {
  cleanup_dead_servers      = true
  last_contact_threshold    = "200ms"
  max_trailing_logs         = 250
  server_stabilization_time = "10s"
  enable_redundancy_zones   = false
  disable_upgrade_migration = false
  enable_custom_upgrades    = false
}
