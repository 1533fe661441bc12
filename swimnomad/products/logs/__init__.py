"""Parsing of the log lines that memberlist, Serf and the products built on them write."""
