"""The search for the best gossip settings for a network, with the evidence."""
