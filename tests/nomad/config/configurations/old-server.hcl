"region" = "emea"
"datacenter" = "ams"
"data_dir" = "/var/lib/nomad"
"bind_addr" = "10.20.0.5"
"server" = {
  "enabled" = true
  "bootstrap_expect" = 3
  "retry_join" = ["10.20.0.6:4648", "10.20.0.7:4648"]
  "retry_max" = 3
  "retry_interval" = "15s"
}
"client" = {
  "enabled" = false
}
