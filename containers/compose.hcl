# Settings that docker-compose.yml adds to those of the image. SECURITY.md lists what they open.

# Serve /v1/agent/host and /v1/agent/pprof/.
enable_debug = true

gossip {
  profile = "lan"

  # Accept latency and other link faults at /v1/swimnomad/faults.
  allow_faults = true

  # A restarted container may have a new address. Its peers accept that once they have marked the
  # old one failed, at the next push/pull.
  dead_node_reclaim_time = "1s"
  push_pull_interval     = "5s"
}

server {
  # Replicas that leave together may have to wait for several elections. The default is 5s.
  graceful_timeout = "25s"

  # Convert volumes that were written with Raft protocol 2.
  migrate_raft_ids = true

  # Forget servers that lost their volume, or that belong to another profile.
  remove_unknown_peers = true
}

autopilot {
  # `up --wait` waits until new servers vote. The default is 10s.
  server_stabilization_time = "2s"
}
