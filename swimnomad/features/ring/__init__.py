"""The hash ring that Loki, Mimir and Tempo gossip: its heartbeats, its health and its quorums."""
