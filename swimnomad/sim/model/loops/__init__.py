"""The rules of the model, as plain loops over C structs.

Each function with `@loop` runs as it is in Python, and Numba compiles the same source. So that both
give the same results, a function may use only numbers, structs and other such functions, and no
integer may exceed 63 bits. Every function takes the `Pool`, which holds the whole state.

The loops allocate nothing: they return to Python when a table is nearly full. Compiled code does
not check bounds, but uncompiled code does, and `make test` runs it uncompiled.

Read `layout.py` and `kinds.py` first, then `dispatch.py`.
"""
