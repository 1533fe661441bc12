"""Reads a Kubernetes namespace through kubectl. It changes nothing, and reads no Secret."""
