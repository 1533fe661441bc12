"""Test a live cluster from outside, without joining it (`swimnomad probe`).

`prober` collects a `Survey` over the network, and `analysis` turns that into findings without I/O.
"""
