"""Test a live cluster from outside, without joining it (`swimnomad probe`).

`prober` collects a survey over the network, and `analysis` turns that into findings without I/O.

Its findings have the same model as those of `diagnose`. It uses only the wire codecs, and not a
member's core, so that it cannot send a claim.
"""
