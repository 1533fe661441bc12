"""Find the cause of gossip trouble in the logs of a cluster."""
