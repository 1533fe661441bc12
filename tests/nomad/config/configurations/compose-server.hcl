data_dir = "/nomad"
bind_addr = "0.0.0.0"

# The service's name in the network of the composition.
advertise { http = "nomad:4646" rpc = "{{ GetPrivateIP }}" serf = "{{ GetPrivateIP }}" }

server { enabled = true bootstrap_expect = 1 }

client {
  enabled = true
  network_interface = "{{ GetDefaultInterfaces | attr \"name\" }}"
  options = { "docker.privileged.enabled" = "true" }
}

plugin "raw_exec" { config { enabled = true } }
