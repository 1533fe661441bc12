# Written by user data of an auto-scaling group.
region     = "eu-central"
datacenter = "eu-central-1a"
data_dir   = "/opt/nomad/data"
bind_addr  = "0.0.0.0"
log_level  = "INFO"

advertise {
  http = "{{ GetPrivateIP }}"
  rpc  = "{{ GetPrivateIP }}"
  serf = "{{ GetPrivateIP }}"
}

server {
  enabled          = true
  bootstrap_expect = 3

  server_join {
    retry_join     = ["provider=aws tag_key=nomad-role tag_value=server"]
    retry_interval = "15s"
  }
}

leave_on_terminate = true
