"""Test a live cluster from outside, without joining it (`swimnomad probe`).

`prober` collects a survey over the network, and `analysis` turns that into findings without I/O.
"""
