"""Runs `cluster.app`: an async function in the simulator's own interpreter.

All nodes share its modules. It may call `swimnomad.join`, whose member the simulator runs.
"""
