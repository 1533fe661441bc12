"""A model of the gossip layer in arrays, for clusters of up to a million members."""
