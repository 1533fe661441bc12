/*
 * One machine for all.
 */
datacenter = "home"
data_dir   = "/srv/nomad"

# Docker's bridge and the tunnel are not to be used.
bind_addr = "{{ GetAllInterfaces | exclude \"name\" \"^(docker|tun|lo)\" | include \"type\" \"IPv4\" | include \"rfc\" \"1918\" | sort \"size\" | limit 1 | attr \"address\" }}"

server {
  enabled          = true
  bootstrap_expect = 1
  default_scheduler_config {
    scheduler_algorithm = "spread"
    preemption_config {
      batch_scheduler_enabled   = true
      service_scheduler_enabled = true
    }
  }
}

client {
  enabled = true
  host_volume "media" { path = "/srv/media" }
  host_volume "backup" {
    path      = "/srv/backup"
    read_only = true
  }
}

telemetry {
  prometheus_metrics         = true
  publish_allocation_metrics = true
  publish_node_metrics       = true
}
