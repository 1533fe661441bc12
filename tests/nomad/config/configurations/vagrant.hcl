// Drei Maschinen zum Üben: das Verzeichnis hält den Zustand.
data_dir = "/tmp/nomad" // gone after a restart
bind_addr = "{{GetInterfaceIP \"eth0\"}}"

client {
  enabled = true
  servers = [
    "10.20.0.5",
    "10.20.0.6", # the second one
  ]
}

client {
  meta { "stage" = "test" }
  max_kill_timeout = "10s"
}

log_level = "debug"
consul { address = "{{ GetInterfaceIP \"eth0\" }}:8500" }
