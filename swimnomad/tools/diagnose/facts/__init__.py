"""What each node says about itself, from its configuration, its output or its gossip tags."""
