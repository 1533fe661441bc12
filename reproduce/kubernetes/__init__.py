"""Real Consul, Nomad and dskit on a real Kubernetes: their rollouts, and their repairs.

Run `python -m reproduce.kubernetes --help` as root.
"""
