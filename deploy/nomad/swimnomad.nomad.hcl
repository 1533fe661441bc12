# Agents of swimnomad as a job of a Nomad cluster: three servers on three hosts, and clients.
#
#   nomad job run -var image=REGISTRY/swimnomad:TAG deploy/nomad/swimnomad.nomad.hcl
#
# They find each other by Consul's DNS, which the hosts must resolve (or `dns` below). The ports are
# not the usual ones, for those belong to the hosts' own Nomad agents.

variable "image" {
  type        = string
  description = "What `docker build .` made, where the hosts can pull it."
  default     = "swimnomad"
}

variable "datacenters" {
  type    = list(string)
  default = ["dc1"]
}

variable "clients" {
  type    = number
  default = 2
}

job "swimnomad" {
  datacenters = var.datacenters

  group "servers" {
    count = 3

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    # One server after the other, each healthy before the next one goes: two of three are a majority.
    update {
      max_parallel     = 1
      health_check     = "checks"
      min_healthy_time = "15s"
      healthy_deadline = "5m"
      auto_revert      = true
    }

    migrate {
      max_parallel     = 1
      health_check     = "checks"
      min_healthy_time = "15s"
      healthy_deadline = "5m"
    }

    # Identity, gossip keys and Raft's log go along to another host.
    ephemeral_disk {
      size    = 500
      sticky  = true
      migrate = true
    }

    network {
      port "http" {
        static = 14646
      }
      port "rpc" {
        static = 14647
      }
      port "serf" {
        static = 14648
      }
      # dns { servers = ["10.0.0.2"] }
    }

    service {
      name = "swimnomad-http"
      port = "http"

      # An update stops the next server once this check passes, so this one must be a voter.
      check {
        type     = "http"
        path     = "/v1/agent/health?type=server&voter"
        interval = "10s"
        timeout  = "5s"
      }
    }

    # Who joins asks for this name, before anybody leads: it must answer, and no more.
    service {
      name = "swimnomad-serf"
      port = "serf"

      check {
        type     = "tcp"
        interval = "5s"
        timeout  = "2s"
      }
    }

    service {
      name = "swimnomad-rpc"
      port = "rpc"

      check {
        type     = "tcp"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "agent" {
      driver       = "docker"
      kill_timeout = "30s"

      config {
        image        = var.image
        network_mode = "host"
        args         = ["agent", "--config", "/local/agent.hcl"]
      }

      template {
        destination = "local/agent.hcl"
        data        = <<-EOT
          name      = "{{ env "NOMAD_GROUP_NAME" }}-{{ env "NOMAD_ALLOC_INDEX" }}"
          bind_addr = "{{ env "NOMAD_IP_serf" }}"
          data_dir  = "/alloc/data/swimnomad"
          ports {
            http = {{ env "NOMAD_PORT_http" }}
            rpc  = {{ env "NOMAD_PORT_rpc" }}
            serf = {{ env "NOMAD_PORT_serf" }}
          }
          server {
            enabled          = true
            bootstrap_expect = 3
            raft_protocol    = 3
            server_join {
              retry_join     = ["swimnomad-serf.service.consul:14648"]
              retry_interval = "5s"
            }
          }
          # A server that moves to another host needs its name back: at once if it could leave,
          # otherwise as soon as it is marked failed.
          leave_on_terminate = true
          gossip {
            profile                = "lan"
            dead_node_reclaim_time = "1s"
            push_pull_interval     = "5s"
          }
        EOT
      }

      resources {
        cpu    = 200
        memory = 256
      }
    }
  }

  group "clients" {
    count = var.clients

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    update {
      max_parallel     = 1
      health_check     = "checks"
      min_healthy_time = "10s"
      healthy_deadline = "5m"
    }

    network {
      port "http" {
        static = 24646
      }
    }

    service {
      name = "swimnomad-client"
      port = "http"

      check {
        type     = "http"
        path     = "/v1/agent/health?type=client"
        interval = "10s"
        timeout  = "5s"
      }
    }

    task "agent" {
      driver = "docker"

      config {
        image        = var.image
        network_mode = "host"
        args         = ["agent", "--config", "/local/agent.hcl"]
      }

      template {
        destination = "local/agent.hcl"
        data        = <<-EOT
          name      = "{{ env "NOMAD_GROUP_NAME" }}-{{ env "NOMAD_ALLOC_INDEX" }}"
          bind_addr = "{{ env "NOMAD_IP_http" }}"
          data_dir  = "/alloc/data/swimnomad"
          ports {
            http = {{ env "NOMAD_PORT_http" }}
          }
          client {
            enabled = true
            servers = ["swimnomad-rpc.service.consul:14647"]
          }
        EOT
      }

      resources {
        cpu    = 100
        memory = 192
      }
    }
  }
}
