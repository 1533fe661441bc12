"""`swimnomad tune`: find gossip settings that a product accepts and that meet a user's targets.

Start with `tuning.py`. `candidates.py` picks settings with the closed forms in `estimates.py`,
`search.py` simulates them, and `advice.py` turns the results into a recommendation.
"""
