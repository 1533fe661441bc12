datacenter = "europe-west3-a"
data_dir = "/var/lib/nomad"

bind_addr = "{{ GetInterfaceIP \"eth0\" }}"

client {
  enabled       = true
  node_class    = "preemptible"
  network_interface = "eth0"
  server_join {
    retry_join = ["provider=gce project_name=shop tag_value=nomad-server"]
    retry_max  = 0
  }
  meta {
    "machine_type" = "e2-standard-4"
    zone = "europe-west3-a"
  }
  options {
    "driver.raw_exec.enable" = "1"
    "driver.whitelist"       = "docker,raw_exec"
  }
}
