data_dir = "/opt/nomad"

bind_addr = "{{ GetInterfaceIP \"eth0\" }}"

addresses {
  http = "127.0.0.1"
}

advertise {
  http = "nomad.example.org:443"
}

acl {
  enabled = true
}

tls {
  http = true
  rpc  = true

  ca_file   = "/etc/nomad.d/tls/ca.pem"
  cert_file = "/etc/nomad.d/tls/server.pem"
  key_file  = "/etc/nomad.d/tls/server-key.pem"

  verify_server_hostname = true
  verify_https_client    = false
}

server {
  enabled              = true
  bootstrap_expect     = 3
  authoritative_region = "global"
  heartbeat_grace      = "30s"
}

limits {
  http_max_conns_per_client = 200
  rpc_handshake_timeout     = "10s"
}

http_api_response_headers {
  "Strict-Transport-Security" = "max-age=31536000"
}
