"""The rules of the model, as plain loops over C structs.

Each function with `@loop` runs as it is in Python, and Numba compiles the same source. So that both
give the same results, a function may use only numbers, structs and other such functions, and no
integer may exceed 63 bits. Every function takes the `Pool`, which holds the whole state.

Read `layout.py` and `kinds.py` first, then `dispatch.py`.
"""
