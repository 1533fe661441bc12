# Default settings of the image. Flags override them.
bind_addr = "0.0.0.0" # The agent advertises the container's first private address.
data_dir  = "/var/lib/swimnomad"

autopilot {
  # Keep a killed server listed as failed until `force-leave` removes it.
  cleanup_dead_servers = false
}
