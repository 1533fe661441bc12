"""Published and measured numbers of gossip protocols, run again on the program's own cores.

`python -m reproduce` writes docs/explanation/reproduction.md. What is expected and
within which band stands in `expectations`; how it is measured stands in `experiments`. Neither
knows the other: an experiment reports what it saw, and `verdict` holds it against the table.
"""
