# Behind a NAT gateway: other sites reach it by the gateway's name and ports.
data_dir = "/opt/nomad"
bind_addr = "0.0.0.0"

addresses {
  rpc  = "{{ GetInterfaceIP \"eth0\" }}"
  serf = "{{ GetInterfaceIP \"eth0\" }}"
}

advertise {
  http = "berlin.example.org"
  rpc  = "berlin.example.org:14647"
  serf = "berlin.example.org:14648"
}

ports { http = 8080 }

server { enabled = true }
