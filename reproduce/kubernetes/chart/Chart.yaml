# Consul servers in the shape that matters of HashiCorp's chart: its labels, the names of its
# values, a Parallel StatefulSet, a fixed readiness probe, and a checksum of the configuration.
apiVersion: v2
name: consul
version: 0.1.0
