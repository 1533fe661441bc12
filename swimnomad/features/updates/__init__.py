"""An application's updates: the step `broadcast`, and the checks of their delivery.

`swimnomad/protocol/serf/updates.py` has the mechanism, which the ring's heartbeats share. A backend
only reports counts of deliveries, and the facts judge them.
"""
