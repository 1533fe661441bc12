"""The user's own checks and figures, and the views of a run that they read.

`swimnomad/scripting/extending.py` has the decorators, and `scenario/files/own_code` finds what a
file names. A user's check or step becomes a subclass of the engine's class, like a built-in one.
"""
