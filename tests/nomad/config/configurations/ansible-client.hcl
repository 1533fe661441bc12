name = "worker-07"
datacenter = "dc1"
data_dir = "/var/nomad"
bind_addr = "0.0.0.0"
advertise {
    http = "{{ GetInterfaceIP `eth0` }}"
}
client {
    enabled = true
    node_class = ""
    no_host_uuid = true
    max_kill_timeout = "30s"
    network_speed = 0
    cpu_total_compute = 0
    gc_interval = "1m"
    gc_disk_usage_threshold = 80
    gc_inode_usage_threshold = 70
    gc_parallel_destroys = 2
    reserved {
        cpu = 500
        memory = 512
        disk = 1024
        reserved_ports = "22,80,8500-8600"
    }
    servers = [ "10.20.0.5:4647","10.20.0.6:4647" ]
    host_volume "certs" {
        path = "/etc/ssl/certs"
        read_only = true
    }
}
plugin "docker" {
    config {
        allow_privileged = true
        volumes {
            enabled = true
        }
        auth {
            config = "/etc/docker/config.json"
        }
    }
}
