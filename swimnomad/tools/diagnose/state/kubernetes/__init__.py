"""Rules on what Kubernetes says about a cluster, and their repairs with kubectl and Helm."""
