"""Descriptions of real networks: from agents' coordinates, from pings, from packet captures."""
