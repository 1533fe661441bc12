"""Tests of the experiments that compare the simulator with published figures."""
