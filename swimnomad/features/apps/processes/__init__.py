"""Connects the processes of the user's code to the simulated cluster and the run."""
