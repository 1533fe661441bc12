"""Rules on what Kubernetes says about a cluster, and repairs in the form of kubectl commands."""
