"""Runs CPython's own tests as a program on `sim` and on `hosts`, and compares the outcomes."""
