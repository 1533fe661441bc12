datacenter = "dc2"
data_dir = "/opt/nomad"

client {
  enabled = true
  servers = ["nomad.service.consul"]
}

bind_addr = "{{ GetDefaultInterfaces | exclude \"type\" \"IPv6\" | attr \"address\" }}"

consul {
  address             = "127.0.0.1:8500"
  allow_unauthenticated = true
  checks_use_advertise  = true
}

vault {
  enabled          = true
  address          = "https://vault.service.consul:8200"
  create_from_role = "nomad-cluster"
  task_token_ttl   = "1h"
  ca_path          = "/etc/certs/ca"
}
