"""Hooks that lead the application's calls of the standard library to its simulated process.

They are installed before the first application is imported, and stay. Each calls the original
function unless its own thread is running a process.
"""
