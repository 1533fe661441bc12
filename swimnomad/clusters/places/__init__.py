"""The places where a cluster can run. `place.py` has the interface, and `catalog.py` lists them."""
