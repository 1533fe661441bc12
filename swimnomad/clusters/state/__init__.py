"""Reads the state of a cluster through the HTTP APIs of its nodes, and never changes it.

A product's one reader turns its API's replies into a `NodeView`, and this package decides whom to
ask and with which credentials. The views are also the saved format. So a report cannot hold a
secret, and a saved state gives the same findings as the live one.
"""
