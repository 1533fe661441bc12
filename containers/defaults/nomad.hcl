# With SWIMNOMAD_DEFAULTS=nomad, the servers detect and remove a crashed server as Nomad's do.

gossip {
  profile = "nomad"
}

autopilot {
  cleanup_dead_servers      = true
  server_stabilization_time = "10s"
}
