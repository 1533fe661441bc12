"""What the rules have in common.

`symptoms` turns log events into a graph of who failed to reach whom. A `case.PoolCase` holds it
for one pool, and tracks which parts are explained. `attribution` finds the nodes on which the rest
centres, and describes each as a `trouble.Trouble` for the rules to judge.
"""
