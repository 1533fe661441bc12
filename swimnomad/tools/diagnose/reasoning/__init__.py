"""The analysis that all rules share.

`symptoms` turns log events into a graph of who failed to reach whom. A `case.PoolCase` holds that
graph for one pool, and tracks which symptoms a finding already explains. `attribution` assigns the
unexplained symptoms to nodes. It describes each such node as a `trouble.Trouble`, which the rules
then judge.

These terms are used throughout:

- A burst is a series of symptoms without a long pause between them.
- `PoolCase.gap` is the length of the pause that ends a burst. Some constants count in such gaps.
- A line is open while no finding, start or planned stop accounts for it.
- To explain a symptom is to mark it as part of an incident, so that later rules ignore it.
"""
