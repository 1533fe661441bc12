name = "srv01"
region = "global"
datacenter = "dc1"

enable_debug = false
disable_update_check = false

bind_addr = "10.20.0.5"
advertise {
    http = "10.20.0.5:4646"
    rpc = "10.20.0.5:4647"
    serf = "10.20.0.5:4648"
}
ports {
    http = 4646
    rpc = 4647
    serf = 4648
}

consul {
    # The address to the Consul agent.
    address = "localhost:8500"
    ssl = false
    ca_file = ""
    cert_file = ""
    key_file = ""
    token = ""
    # The service name to register the server and client with Consul.
    server_service_name = "nomad-servers"
    client_service_name = "nomad-clients"
    tags = {}
    # Enables automatically registering the services.
    auto_advertise = true
    # Enabling the server and client to bootstrap using Consul.
    server_auto_join = true
    client_auto_join = true
}

data_dir = "/var/nomad"

log_level = "INFO"
enable_syslog = true

leave_on_terminate = true
leave_on_interrupt = false

acl {
    enabled = false
    token_ttl = "30s"
    policy_ttl = "30s"
    replication_token = ""
}

vault {
    enabled = false
}
