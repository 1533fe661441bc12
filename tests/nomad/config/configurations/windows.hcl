data_dir = "/var/lib/nomad"
BIND_ADDR = "10.20.0.5"
Server {
  Enabled = true
  Bootstrap_Expect = 1
}
