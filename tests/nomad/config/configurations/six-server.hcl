# A site with IPv6 between its servers.
data_dir = "/var/lib/nomad"
bind_addr = "::"
advertise {
  http = "fd12:3456::5"
  rpc  = "{{ GetAllInterfaces | include \"name\" \"eth0\" | include \"type\" \"IPv6\" | attr \"address\" }}"
  serf = "[{{ GetAllInterfaces | include \"name\" \"eth0\" | include \"type\" \"IPv6\" | attr \"address\" }}]:4648"
}
server {
  enabled = true
  bootstrap_expect = 3
  server_join { retry_join = ["[fd12:3456::6]:4648", "[fd12:3456::7]:4648"] }
}
