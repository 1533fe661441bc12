# The servers read this file unless SWIMNOMAD_DEFAULTS names another one in this directory.

autopilot {
  # Unlike Nomad, keep a killed server listed as failed until `force-leave` removes it.
  cleanup_dead_servers = false
}
